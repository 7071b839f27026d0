package daemon

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/faults"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// devStill is how long gossip membership must be stable before --dev bootstraps its cluster. It
	// is short, because no other agent will appear.
	devStill = time.Millisecond
	// devLeave limits how long --dev announces its stop, which nobody hears.
	devLeave = time.Millisecond
	// --dev hurries its start along at devHurryInterval. After devHurryMax, the usual timers take over.
	devHurryInterval = 3 * time.Millisecond
	devHurryMax      = 5 * time.Second
	// testApplyTimeout lets --test outlast a disk that stalls. The only voter exits when a commit
	// takes longer.
	testApplyTimeout = time.Hour
)

// adaptToDev changes the agent's configuration for --dev, --test and the demo. Raft keeps its usual timers:
// short ones would cost CPU time, and would not suit a machine that stalls.
func (d *Daemon) adaptToDev(cfg *agent.Config) {
	if d.opt.Dev {
		cfg.Bootstrap.Still = devStill
	}
	if d.opt.Dev || d.opt.Demo {
		cfg.Consensus.FirstTokens = consensus.TokensFromOne
	}
	if d.opt.Test {
		cfg.Consensus.FirstTokens = consensus.TokensForTests
		d.cuttable = &faults.Network{Network: cfg.Self}
		cfg.Self, cfg.Consensus.ApplyTimeout = d.cuttable, testApplyTimeout
	}
}

// hurry lets a --dev agent grant locks without waiting for the timers that a real cluster needs. Like
// every part, it returns only when ctx ends.
func (d *Daemon) hurry(ctx context.Context) error {
	for began := time.Now(); d.opt.Dev && time.Since(began) < devHurryMax && !d.agent.Raft().Hurry(); {
		if !sleep.For(ctx, devHurryInterval) {
			return nil
		}
	}
	<-ctx.Done()
	return nil
}
