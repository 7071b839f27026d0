package route

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// nowhere takes frames and does nothing with them.
type nowhere struct{}

func (nowhere) Send(*link.Up) {}

func beat(number uint64) *link.Up {
	return &link.Up{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: number}}}
}

// The leader is silent only while it owes an answer. A watcher's question may take long.
func TestSilenceCountsWhileAnAnswerIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSender(nowhere{})
		silent := func(what string, want time.Duration) {
			t.Helper()
			if got := a.silence(); got != want {
				t.Errorf("%s: silent for %v, not %v", what, got, want)
			}
		}
		a.Send(&link.Up{Frame: &linkpb.Up_Query{Query: &linkpb.Query{Id: 1, Query: &linkpb.Query_Watch{Watch: &linkpb.WatchLocks{}}}}})
		time.Sleep(time.Second)
		silent("only a watcher waits", 0)
		a.Send(&link.Up{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Id: 2}}})
		a.Send(beat(7))
		time.Sleep(time.Second)
		silent("a request and a heartbeat wait", time.Second)
		a.received([]*link.Down{{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: 2}}}})
		time.Sleep(time.Second)
		silent("the heartbeat still waits", time.Second)
		a.received([]*link.Down{{Frame: &linkpb.Down_Beat{Beat: &linkpb.BeatAnswer{Number: 7}}}})
		time.Sleep(time.Second)
		silent("all is answered", 0)
	})
}

// placed is a crowd whose addresses gossip knows.
type placed struct{ crowd }

func (p placed) Address(serverID string) (string, bool) { return serverID, true }

// counting is a network that counts the questions to each address.
type counting struct {
	answering
	mu    sync.Mutex // guards the rest
	asked map[string]int
}

func (n *counting) Ask(ctx context.Context, at string, q *linkpb.Question) (*linkpb.Answer, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked[at]++
	return n.answering.Ask(ctx, at, q)
}

// There are 1000 agents, and the leader is slow. An agent asks few others whether there is another
// leader, and seldom, and never the slow one. It finds the next leader all the same.
func TestASlowLeaderCausesFewQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		voter := func(leader string, term uint64, leads bool) *linkpb.TermAnswer {
			return &linkpb.TermAnswer{Member: true, Voters: 5, Term: term, LeaderAddress: leader, Leading: leads}
		}
		net := &counting{asked: make(map[string]int), answering: answering{answers: make(map[string]*linkpb.TermAnswer)}}
		s := &search{term: 2, Router: New(Config{
			Gossip: placed{make([]Agent, 1000)}, Raft: noRaft{}, Network: net, ClusterID: func() string { return "c" },
			Sessions: withTTL{ttl: 10 * time.Second},
		})}
		for i := range 5 {
			v := fmt.Sprint("v", i)
			s.noteMember(v)
			net.answers[v] = voter("v0", 2, i == 0)
		}
		out := newSender(nowhere{})
		s.setLink(Leader{ServerID: "v0", Address: "v0", Term: 2}, out)
		out.Send(beat(1))
		time.AfterFunc(time.Minute, func() {
			net.mu.Lock()
			defer net.mu.Unlock()
			questions := 0
			for _, n := range net.asked {
				questions += n
			}
			if net.asked["v0"] > 0 || questions == 0 || questions > 150 {
				t.Errorf("asked in a minute: %v", net.asked)
			}
			for v := range net.answers {
				net.answers[v] = voter("v3", 3, v == "v3")
			}
		})
		began := time.Now()
		next := s.awaitSuccessor(t.Context(), out)
		if took := time.Since(began) - time.Minute; next != (target{"v3", 3}) || took > 2*time.Second {
			t.Errorf("found %+v after %v", next, took)
		}
	})
}
