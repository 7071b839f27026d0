package plain

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// cluster is a Client with a clock and a leader that a script controls. Nothing happens
// unless the script makes it happen.
type cluster struct {
	t     *testing.T
	c     *Client
	clock struct {
		sync.Mutex
		now time.Duration
	}
	reach api.Reason
	link  *wire
}

// wire is one link as the Client sees it.
type wire struct {
	mu   sync.Mutex
	sent []*link.Up
}

func (w *wire) Send(f *link.Up) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent = append(w.sent, f)
}

// withCluster runs a script on a Client that has a link. Its clock begins at 1000 s.
func withCluster(t *testing.T, script func(*testing.T, *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &cluster{t: t, reach: api.Reason_REASON_OK}
		s.clock.now = 1000 * time.Second
		s.c = New(Config{
			Incarnation: 7, Clock: s.now, Log: slog.New(slog.DiscardHandler), Reach: func() api.Reason { return s.reach },
		})
		s.relink()
		defer s.c.Close()
		script(t, s)
	})
}

func (s *cluster) relink() {
	s.link = &wire{}
	s.c.LinkUp(&uplink.Link{Sender: s.link})
}

func (s *cluster) now() time.Duration {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.clock.now
}

// pass moves the clock forward. The Client does not notice until it is called.
func (s *cluster) pass(d time.Duration) {
	s.clock.Lock()
	defer s.clock.Unlock()
	s.clock.now += d
}

// proposals returns the proposals that were sent since the last call.
func (s *cluster) proposals() (out []*linkpb.Propose) {
	synctest.Wait()
	s.link.mu.Lock()
	defer s.link.mu.Unlock()
	for _, f := range s.link.sent {
		if p := f.GetPropose(); p != nil {
			out = append(out, p)
		}
	}
	s.link.sent = nil
	return out
}

// proposal returns the only proposal among them, and fails if there is not exactly one.
func (s *cluster) proposal() *linkpb.Propose {
	s.t.Helper()
	all := s.proposals()
	if len(all) != 1 {
		s.t.Fatalf("%d proposals, want one: %v", len(all), all)
	}
	return all[0]
}

func (s *cluster) down(frames ...*link.Down) {
	s.c.Receive(frames)
	synctest.Wait()
}

// applied answers a proposal.
func (s *cluster) applied(p *linkpb.Propose, r *command.Result) {
	if r.Code == command.Code_CODE_UNSPECIFIED {
		r.Code = command.Code_CODE_OK
	}
	s.down(proposed(p, r))
}

// proposed returns the answer to a proposal that was applied.
func proposed(p *linkpb.Propose, r *command.Result) *link.Down {
	return &link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
		Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED, Result: r,
	}}}
}

// full answers a proposal that the leader's queue is full.
func (s *cluster) full(p *linkpb.Propose) {
	s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
		Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL,
	}}})
}

// changed tells the agent that something has changed in the plain session.
func (s *cluster) changed(lock string) {
	id := fsm.PlainID("o", lock)
	s.down(&link.Down{Frame: &linkpb.Down_Notice{Notice: &linkpb.Notice{
		Session: id[:], Notice: &linkpb.Notice_Stirred{Stirred: true},
	}}})
}
