package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// continents is the longest round trip that is supported.
const continents = 300 * time.Millisecond

// movedWithin is how soon the voters know that they are farther apart than before.
const movedWithin = (tripsKept/2 + 2) * nearEvery

// The leader and a near voter commit at least 2,000 entries a second. The far one is never a second behind.
func TestFarVoterKeepsUp(t *testing.T) {
	needs.Slow(t)
	const perSecond, seconds = 2000, 4
	fly(t, 200*time.Microsecond, func(t *testing.T, x *flying) {
		far := x.followers(x.m)[0]
		x.net.Change(func() {
			x.net.Reply = func(_, to raft.ServerAddress, _ any) {
				if to == far.addr {
					time.Sleep(continents)
				}
			}
		})
		began := time.Now()
		for i := range perSecond * seconds {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / perSecond)))
			propose(t, x.l, acquire(fmt.Sprint(i%10)))
			if lag := x.m.node.LastIndex() - x.l.Contact(far.id).Has; lag > perSecond {
				t.Fatalf("after %v, the far voter lacks %d entries", time.Since(began), lag)
			}
		}
		if took := time.Since(began); took > seconds*time.Second || x.m.node.LastIndex() < perSecond*seconds {
			t.Errorf("only %d entries in %v", x.m.node.LastIndex(), took)
		}
	})
}

func TestTransferToAFarVoterThatHasLagged(t *testing.T) {
	needs.Slow(t)
	for _, trip := range []time.Duration{2 * farFrom, continents} {
		for range 5 {
			fly(t, trip, func(t *testing.T, x *flying) {
				time.Sleep(movedWithin)
				to := x.followers(x.m)[0]
				x.net.Change(func() {
					x.net.Allow = func(_, at raft.ServerAddress, request any) bool {
						_, appends := request.(*raft.AppendEntriesRequest)
						return at != to.addr || !appends || rafttest.IsHeartbeat(request)
					}
				})
				x.stream(0, 700)
				x.net.Change(func() { x.net.Allow = nil })
				err := x.l.Transfer(t.Context(), Server{ID: to.id, Address: string(to.addr)})
				x.pending.Wait()
				if err != nil {
					t.Fatalf("round trip %v: %v", trip, err)
				}
				if next, _ := x.leader(x.m); next != to {
					t.Errorf("round trip %v: %s leads, not %s", trip, next.id, to.id)
				}
			})
		}
	}
}

// No early election can begin, because each voter is alone. Raft's own is postponed only for a while.
func TestPostponedElectionBegins(t *testing.T) {
	fly(t, continents, func(t *testing.T, x *flying) {
		time.Sleep(movedWithin)
		followers := x.followers(x.m)
		for _, f := range followers {
			x.net.Cut(f.addr, x.addrs(f)...)
		}
		for _, want := range []raft.RaftState{raft.Follower, raft.Candidate} {
			time.Sleep(2200 * time.Millisecond)
			for _, f := range followers {
				if got := f.node.State(); got != want {
					t.Errorf("%s is a %v after %v, want a %v", f.id, got, f.node.unheard(), want)
				}
			}
		}
	})
}

// One round trip each to agree on the loss, to vote, to check the voter's log, and to commit. This network
// adds half of one, because it delays a server's message to itself too.
func TestFarElectionTakesFourRoundTrips(t *testing.T) {
	fly(t, continents, func(t *testing.T, x *flying) {
		time.Sleep(movedWithin)
		x.caughtUp()
		began := time.Now()
		x.dies(x.m)
		_, next := x.leader(x.m)
		if took := time.Since(began); took >= 5*continents || next.Term() != x.l.Term()+1 {
			t.Errorf("term %d follows term %d after %v", next.Term(), x.l.Term(), took)
		}
	})
}
