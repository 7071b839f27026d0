package recovery

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
)

const drill = "old-1-aa"

func told(parent, child string, stage linkpb.Successor_Stage) *linkpb.Successors {
	return &linkpb.Successors{Parent: parent, Successors: []*linkpb.Successor{{ClusterId: child, Stage: stage}}}
}

func TestWhatAnAgentTakesFromOthers(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	leads, disowned := told("old", drill, stageLeads), told("old", drill, stageDisowned)
	for name, c := range map[string]struct {
		heard   []*linkpb.Successors
		stopped bool
	}{
		"a stop":                       {[]*linkpb.Successors{nil, leads, nil}, true},
		"a stop, and its end":          {[]*linkpb.Successors{leads, disowned}, false},
		"a stop that has ended":        {[]*linkpb.Successors{disowned, leads}, false},
		"another drill":                {[]*linkpb.Successors{disowned, told("old", "old-1-bb", stageLeads)}, true},
		"the stop of another cluster":  {[]*linkpb.Successors{told("old-1-bb", "old-2-cc", stageLeads)}, false},
		"a stop by an unrelated child": {[]*linkpb.Successors{told("old", "other-1-aa", stageLeads)}, false},
	} {
		r := recoveryOn(t, d)
		for _, news := range c.heard {
			r.Hear(news)
		}
		if r.Stopped() != c.stopped {
			t.Errorf("%s: stopped: %t, want %t", name, r.Stopped(), c.stopped)
		}
	}
}

// switchable is a Raft server that only knows whether it runs.
type switchable struct {
	alone
	off atomic.Bool
}

func (s *switchable) Stop() error        { s.off.Store(true); return nil }
func (s *switchable) Start(string) error { s.off.Store(false); return nil }

func (s *switchable) Node() *consensus.Node {
	if s.off.Load() {
		return nil
	}
	return &consensus.Node{}
}

func TestStopAndDisownAreSaved(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	synctest.Test(t, func(t *testing.T) {
		r, server := recoveryOn(t, d), &switchable{}
		r.cfg.Raft = server
		ctx, cancel := context.WithCancel(t.Context())
		var obeying sync.WaitGroup
		obeying.Go(func() { _ = r.Obey(ctx) })
		for _, stage := range []linkpb.Successor_Stage{stageLeads, stageDisowned} {
			r.Hear(told("old", drill, stage))
			synctest.Wait()
			stopped, restarted := stage == stageLeads, recoveryOn(t, d)
			rec := restarted.record()
			if server.off.Load() != stopped || restarted.Stopped() != stopped || (rec.Child == drill) != stopped || slices.Contains(rec.Disowned, drill) == stopped {
				t.Errorf("at %v, the server is off: %t, and the record is %+v", stage, server.off.Load(), rec)
			}
		}
		cancel()
		obeying.Wait()
	})
}

// A disown that a release before 0.16.0 has saved still holds, and raises no tokens.
func TestDisownInOldData(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	if err := d.Save(recordKey, []byte(`{"version":1,"disowned":["`+drill+`"]}`)); err != nil {
		t.Fatal(err)
	}
	r := recoveryOn(t, d)
	r.Hear(told("old", drill, stageLeads))
	if c, _ := r.Outranking(fsm.New()); r.Stopped() || c != nil {
		t.Errorf("stopped: %t, and the leader proposes %v; want neither", r.Stopped(), c)
	}
}

// The child has never answered, so its leases and tokens are taken to be the usual ones. If it gets a leader
// during the wait, nothing is disowned.
func TestDisownWaits(t *testing.T) {
	for _, returns := range []bool{true, false} {
		d := voterOf(t, "old", oldServer)
		synctest.Test(t, func(t *testing.T) {
			r, began := recoveryOn(t, d), time.Now()
			n := &returning{neighbours: neighbours{members: []membership.Member{voterIn(drill, "drill")}}, at: began.Add(time.Hour)}
			if returns {
				n.at = began.Add(usualTTL - 5*time.Second)
			}
			r.cfg.Gossip, r.cfg.Network, r.cfg.Clock = n, n, func() time.Duration { return time.Since(began) }
			_, err := r.Disown(t.Context(), false)
			if _, refused := errors.AsType[Refusal](err); refused != returns || r.Stopped() != returns {
				t.Fatalf("the child returns: %t; stopped: %t, after the error %v", returns, r.Stopped(), err)
			}
			if returns {
				return
			}
			c, _ := r.Outranking(fsm.New())
			theirs := fsm.New().View().Reborn(drill, uint64(began.Unix()), fsm.Known{}, 1).Token()
			if waited, ours := time.Since(began), c.GetJumpTokens().GetUnixSeconds()<<21; waited < lasts(usualTTL) || ours < theirs+1<<42 {
				t.Errorf("after %v, the tokens go to %d; want %v, and far above %d", waited, ours, lasts(usualTTL), theirs)
			}
		})
	}
}

// returning are neighbours that answer only from a certain time on.
type returning struct {
	neighbours
	at time.Time
}

func (n *returning) Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error) {
	if time.Now().Before(n.at) {
		return n.alone.Ask(ctx, address, q)
	}
	return n.neighbours.Ask(ctx, address, q)
}
