package consensus

import (
	"fmt"
	"testing"
	"time"
)

func TestElectionTrip(t *testing.T) {
	at := func(ms time.Duration) Peer { return Peer{RoundTrip: ms * time.Millisecond, Answered: true} }
	silent := func(ms time.Duration) Peer { return Peer{RoundTrip: ms * time.Millisecond, Answered: true, Missed: 1} }
	for name, c := range map[string]struct {
		peers  []Peer // the leader first
		wantMS int
	}{
		"no other voter":                   {nil, 0},
		"only the leader":                  {[]Peer{at(100)}, 0},
		"an overloaded leader":             {[]Peer{at(400), at(0)}, 0},
		"an overloaded follower":           {[]Peer{at(0), at(0), at(0), at(400)}, 0},
		"the same between regions":         {[]Peer{at(30), at(30), at(30), at(400)}, 30},
		"the same between continents":      {[]Peer{at(300), at(300), at(300), at(700)}, 300},
		"an overloaded one that is needed": {[]Peer{at(0), at(900)}, 500},
		"a far one that is needed":         {[]Peer{at(0), at(0), at(200), at(200)}, 200},
		"a farther one that can compete":   {[]Peer{at(0), at(70), at(70), at(200)}, 200},
		"a silent far one":                 {[]Peer{at(0), at(70), at(70), silent(200)}, 70},
		"a silent near one":                {[]Peer{at(0), at(0), silent(0), at(200)}, 200},
		"one that has never answered":      {[]Peer{at(0), at(0), {}, at(200)}, 200},
		"all are silent":                   {[]Peer{silent(200), silent(200)}, 200},
	} {
		n := &Node{cfg: DefaultConfig(), peers: peers{known: make(map[ServerID]*peer)}}
		for i, p := range c.peers {
			id := ServerID(fmt.Sprint(i))
			n.peers.known[id] = &peer{Peer: p, server: Server{ID: id}}
		}
		if got, want := n.electionTrip("0"), time.Duration(c.wantMS)*time.Millisecond; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestRoundTripFollowsAVoter(t *testing.T) {
	fly(t, time.Millisecond, func(t *testing.T, x *flying) {
		from, to := x.followers(x.m)[0], x.followers(x.m)[1]
		for _, step := range []struct {
			name              string
			trip, lasts, want time.Duration
		}{
			{"near", time.Millisecond, movedWithin, 0},
			{"slow for a while", continents, 2 * nearEvery, 0},
			{"moved away", continents, movedWithin, continents},
			{"moved back", time.Millisecond, 2 * farEvery, 0},
		} {
			x.net.Change(func() { x.net.Latency = step.trip / 2 })
			time.Sleep(step.lasts)
			if got, want := from.node.Peer(to.id), (Peer{RoundTrip: step.want, Answered: true}); got != want {
				t.Errorf("%s: got %+v, want %+v", step.name, got, want)
			}
		}
		x.net.Cut(from.addr, to.addr)
		time.Sleep(nearEvery + 2*peerTimeout + time.Millisecond)
		if cut, leader := from.node.Peer(to.id), from.node.Peer(x.m.id); cut.Missed < 2 || leader.Missed > 0 {
			t.Errorf("the voter that is cut off is %+v, and the leader %+v", cut, leader)
		}
	})
}
