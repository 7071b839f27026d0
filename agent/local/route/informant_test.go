package route

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// withTTL are sessions of which only the shortest TTL matters.
type withTTL struct {
	Sessions
	ttl time.Duration
}

func (s withTTL) ShortestTTL() time.Duration { return s.ttl }

// mute is a network in which a question to an address without an answer times out.
type mute struct{ *counting }

func (n mute) Ask(ctx context.Context, at string, q *linkpb.Question) (*linkpb.Answer, error) {
	a, err := n.counting.Ask(ctx, at, q)
	if err != nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return a, nil
}

// muteUntil fails such questions at once from a time on, as after the timeout of a connect.
type muteUntil struct {
	mute
	until time.Time
}

func (n muteUntil) Ask(ctx context.Context, at string, q *linkpb.Question) (*linkpb.Answer, error) {
	if time.Now().Before(n.until) {
		return n.mute.Ask(ctx, at, q)
	}
	return n.counting.Ask(ctx, at, q)
}

// searchAmong returns the search of a forwarder whose leader v0 is gone. The voters v1 to v4 know no successor.
func searchAmong(agents int, ttl time.Duration) (*search, *counting, crowd) {
	net := &counting{asked: make(map[string]int), answering: answering{answers: make(map[string]*linkpb.TermAnswer)}}
	pool := slices.Repeat(crowd{{Forwarder: true}}, agents)
	for i := range 5 {
		v := fmt.Sprint("v", i)
		pool[i], net.answers[v] = Agent{Address: v, ServerID: v, ClusterID: "c"}, &linkpb.TermAnswer{Member: true, Voters: 5, Term: 2}
	}
	delete(net.answers, "v0")
	s := &search{term: 2, Router: New(Config{
		Gossip: pool, Raft: noRaft{}, Network: net, Sessions: withTTL{ttl: ttl}, ClusterID: func() string { return "c" },
	})}
	s.informant.served(Leader{Address: "v0", Term: 2})
	return s, net, pool
}

// untilAllAreAsked polls until a poll asks all servers, and returns how long that took, and whom the others asked.
func untilAllAreAsked(t *testing.T, s *search, net *counting) (took time.Duration, asked []string) {
	defer s.asker.close()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		net.mu.Lock()
		took, asked = time.Since(began), slices.Sorted(maps.Keys(net.asked))
		net.mu.Unlock()
		if !s.ask(t.Context()).partial {
			return took, asked
		}
	}
}

func TestHowLongOnlyAnInformantIsAsked(t *testing.T) {
	const second = time.Second
	for _, c := range []struct {
		name      string
		agents    int
		ttl, took time.Duration
		asked     int
		change    func(*search, *counting, crowd)
	}{
		{"a small cluster", crowdFrom - 1, 10 * second, 0, 0, nil},
		{"dead agents do not count", crowdFrom, 10 * second, 0, 0, func(_ *search, _ *counting, pool crowd) { pool[9].Dead = true }},
		{"a large cluster", crowdFrom, 10 * second, 4 * second, 1, nil},
		{"a short TTL", crowdFrom, 5 * second, 2 * second, 1, nil},
		{"all refuse", 100, 10 * second, 4 * second, 5, func(_ *search, net *counting, _ crowd) { clear(net.answers) }},
		{"all are busy", 100, 10 * second, 4200 * time.Millisecond, 1, func(s *search, net *counting, _ crowd) {
			clear(net.answers)
			s.cfg.Network = mute{net}
		}},
		{"their hosts are gone", 100, 10 * second, 1900 * time.Millisecond, 1, func(s *search, net *counting, _ crowd) {
			clear(net.answers)
			s.cfg.Network = muteUntil{mute{net}, time.Now().Add(link.ConnectTimeout)}
		}},
		{"gossip knows the silent ones", 100, 10 * second, 4 * second, 1, func(s *search, net *counting, pool crowd) {
			for i := 1; i < 4; i++ {
				pool[i].Dead = true
				delete(net.answers, pool[i].Address)
			}
			s.cfg.Network = mute{net}
		}},
		{"the old leader is named", 100, 10 * second, 4 * second, 2, func(_ *search, net *counting, _ crowd) { nameLeader(net, 2) }},
		{"a new leader is named, but does not answer", 100, 10 * second, 5 * second, 2, func(_ *search, net *counting, _ crowd) {
			time.AfterFunc(2950*time.Millisecond, func() { nameLeader(net, 3) })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, net, pool := searchAmong(c.agents, c.ttl)
				if c.change != nil {
					c.change(s, net, pool)
				}
				if took, asked := untilAllAreAsked(t, s, net); took != c.took || len(asked) != c.asked {
					t.Errorf("it asked %v for %v, want %d servers for %v", asked, took, c.asked, c.took)
				}
			})
		})
	}
}

func nameLeader(net *counting, term uint64) {
	net.mu.Lock()
	defer net.mu.Unlock()
	for v := range net.answers {
		net.answers[v] = &linkpb.TermAnswer{Member: true, Voters: 5, Term: term, LeaderAddress: "v0"}
	}
}

// Otherwise each hiccup of the leader would cost the servers a handshake for each agent.
func TestInformantStaysForTheNextSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, net, _ := searchAmong(100, 10*time.Second)
		defer s.asker.close()
		for range 20 {
			s.ask(t.Context())
			s.informant.served(Leader{Address: "v0", Term: 2})
			time.Sleep(time.Second)
		}
		if len(net.asked) != 1 || net.asked["v0"] > 0 {
			t.Errorf("it asked %v", net.asked)
		}
	})
}

func TestInformantThatHasNotHelpedIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := searchAmong(100, 10*time.Second)
		chosen := make(map[string]bool)
		for range 30 {
			at, _ := s.ChooseInformant()
			chosen[at] = true
			time.Sleep(time.Minute)
			s.ChooseInformant()
			s.informant.served(Leader{Address: "v0", Term: 2})
		}
		if len(chosen) == 1 {
			t.Errorf("it always chose %v", chosen)
		}
	})
}

func TestNewLeaderGetsTimeBeforeADetour(t *testing.T) {
	for _, c := range []struct {
		term uint64
		want time.Duration
	}{{2, time.Second}, {3, 3 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s, _, _ := searchAmong(100, 10*time.Second)
			defer s.asker.close()
			s.cfg.Detours = true
			began := time.Now()
			s.ChooseInformant()
			s.asker.ask(t.Context(), "v0")
			offer := &linkpb.TermAnswer{Relay: &linkpb.RelayOffer{LeaderAddress: "v0", Term: c.term}}
			for s.detourToTry("v1", reply{Answer: &linkpb.Answer{Answer: &linkpb.Answer_Term{Term: offer}}, sent: time.Now()}) == "" {
				time.Sleep(500 * time.Millisecond)
			}
			if took := time.Since(began); took != c.want {
				t.Errorf("term %d: a detour after %v, want %v", c.term, took, c.want)
			}
		})
	}
}
