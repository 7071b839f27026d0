package daemon

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/faults"
)

const (
	// devStill is how long gossip membership must be stable before --dev bootstraps its cluster. It
	// is short, because no other agent will appear.
	devStill = time.Millisecond
	// devLeave limits how long --dev announces its stop, which nobody hears.
	devLeave = time.Millisecond
	// devElectPoll is the interval between attempts of --dev to become the leader.
	devElectPoll = 2 * time.Millisecond
	// testApplyTimeout lets --test outlast a disk that stalls. The only voter exits when a commit
	// takes longer.
	testApplyTimeout = time.Hour
)

// adaptToDev changes the agent's configuration for --dev and --test. Raft keeps its usual timers:
// short ones would cost CPU time, and would not suit a machine that stalls.
func (d *Daemon) adaptToDev(cfg *agent.Config) {
	if d.opt.Dev {
		cfg.Bootstrap.Still = devStill
	}
	if d.opt.test {
		d.cuttable = &faults.Network{Network: cfg.Network}
		cfg.Network, cfg.Consensus.ApplyTimeout = d.cuttable, testApplyTimeout
	}
}

// electSoon makes a --dev agent the leader without waiting for Raft's timeout. Like every part, it
// returns only when ctx ends.
func (d *Daemon) electSoon(ctx context.Context) error {
	for began := time.Now(); d.opt.Dev && !d.agent.Leading() && time.Since(began) < d.opt.ElectionTimeout; {
		if node := d.agent.Node(); node != nil {
			_ = node.ElectIfAlone() // if it fails, Raft's timer starts the election
		}
		select {
		case <-time.After(devElectPoll):
		case <-ctx.Done():
			return nil
		}
	}
	<-ctx.Done()
	return nil
}
