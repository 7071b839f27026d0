package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// noteAnswer stops this agent's cluster if the answer shows a leader of one that goes before it: one that has disowned it,
// a child, or of two with equally many recoveries, the one with the higher id. A later disown here overrides each of these.
func (r *Recovery) noteAnswer(a *linkpb.Answer) {
	own := r.cfg.ClusterID()
	if !(answer{Answer: a}).leads() || !membership.Related(own, a.ClusterId) {
		return
	}
	other := successorOf(a, stageLeads)
	switch ours := entry(a.GetSuccessors(), own); {
	case ours.GetStage() >= stageDisowned:
		other.Round = ours.Round + 1
	case r.isChild(other.ID):
	case membership.Generation(other.ID) == membership.Generation(own) && other.ID > own:
	default:
		return
	}
	r.learn(other)
}

// stoppedBy returns the id of a child that has had a leader and is not disowned, or "".
func (r *Recovery) stoppedBy() string {
	for _, s := range r.successors() {
		if s.Stage == stageLeads {
			return s.ID
		}
	}
	return ""
}

// Stopped reports whether this agent's Raft server must not run, because a child has had a leader.
func (r *Recovery) Stopped() bool { return r.stoppedBy() != "" }

// Obey acts on what this agent learns of successors: it tells this host's holders, stops the Raft server, saves the
// news, reports the tokens, and starts the server again after a disown. The agent itself keeps running, so that its status says what to do. Obey returns an error if
// the agent must stop, and nil when ctx ends.
func (r *Recovery) Obey(ctx context.Context) error {
	suspended := false // the server ran until Obey stopped it
	unsaved := false   // the last save has failed
	reported := false  // the tokens were reported since the stop
	for {
		r.cfg.Replaced(r.Stopped())
		if child := r.stoppedBy(); child != "" && r.cfg.Raft.Node() != nil {
			r.cfg.Log.Error("a recovery has replaced this cluster", key.Cluster, child, "advice", finding.Sentence(r.replacedBy(child)))
			suspended = true
			r.withheld.Store(true)
			if err := r.cfg.Raft.Stop(); err != nil {
				return fmt.Errorf("stop the old cluster's Raft server: %w", err)
			}
		}
		err := r.saveSuccessors()
		if err != nil && !unsaved {
			r.cfg.Log.Warn("cannot save the id of the recovered cluster", key.Error, err)
		}
		unsaved = err != nil
		if suspended && !r.Stopped() {
			suspended = false
			r.withheld.Store(false)
			if err := r.resume(); err != nil {
				return err
			}
		}
		if !r.Stopped() {
			reported = false
		} else if !reported {
			reported = r.reportTokens(ctx)
		}
		r.cfg.Raft.Outrank()

		var again <-chan time.Time
		if unsaved || r.Stopped() || len(r.successors().at(stageDisowned)) > 0 {
			again = time.After(watchInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.learned:
		case <-again:
		}
	}
}

// reportTokens tells the cluster for which this one has stopped how high the tokens on this agent's disk are (see
// hearStopped). Every later question repeats that. It returns false if this agent is no member that is held back.
func (r *Recovery) reportTokens(ctx context.Context) bool {
	if !r.withheld.Load() {
		return false
	}
	state, err := r.cfg.Raft.StoredState()
	if err != nil {
		r.cfg.Log.Warn("cannot read this cluster's tokens, so the recovered cluster's may stay below them", key.Error, err)
		return true
	}
	r.learn(successor{ID: r.cfg.ClusterID(), LastNumber: state.LastNumber(), LeadSeconds: state.LeadSeconds()})
	r.askAll(ctx, r.relatives(), survey())
	return true
}

// saveSuccessors puts all that this agent knows on its disk.
func (r *Recovery) saveSuccessors() error {
	rec, known := r.record(), r.successors()
	if slices.Equal(rec.successors(), known) {
		return nil
	}
	return r.update(func(rec *record) error { rec.keep(known); return nil })
}

// resume starts the Raft server that Obey has stopped, unless a leader has had it started already.
func (r *Recovery) resume() error {
	r.cfg.Log.Info("the recovered cluster is disowned: this agent runs Raft in its own cluster again")
	err := r.cfg.Raft.Start(r.cfg.ClusterID())
	if err != nil && r.cfg.Raft.Node() == nil && !errors.Is(err, consensus.ErrOutgrown) { // then it is the leader that decides
		return fmt.Errorf("start the Raft server again: %w", err)
	}
	return nil
}
