package recovery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// standbyTimeout is how long a sole voter waits for its standbys. It covers a network that comes up after the agent.
	standbyTimeout = 15 * time.Second
	// standbyPause is the time between two questions to a standby.
	standbyPause = 200 * time.Millisecond
	// leasePause is how often the wait looks for a resumed lease, which runs out meanwhile.
	leasePause = 20 * time.Millisecond
	// plainAwayMax is the longest absence after which a plain renewal ends the wait. A recovery takes longer.
	plainAwayMax = time.Minute
)

// AwaitStandbys delays the start of a sole voter, which would elect itself at once although a standby may have been
// recovered meanwhile. Call AwaitMayVote afterwards.
//
// The wait ends when all standbys have answered, a child is known, or standbyTimeout has passed. No other agent's answer
// counts, because that agent may have been away too. A running lease on this host also ends it: its holder would lose
// the lock, and a recovery waits for leases. A plain renewal names no deadline, and its token may come from a file, so it
// counts only if this voter was away briefly.
func (r *Recovery) AwaitStandbys(ctx context.Context, standbys []consensus.Server, away time.Duration) {
	leaseRuns := func() bool { return r.cfg.LeaseRuns() || away < plainAwayMax && r.cfg.RenewsPlain() }
	defer r.awaited.Store(nil)
	waiting, cancel := context.WithTimeout(ctx, standbyTimeout)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		for !leaseRuns() && sleep.For(waiting, leasePause) {
		}
	})
	for silent := standbys; r.findChild() == ""; {
		r.awaited.Store(new(silent))
		answered := membership.Each(silent, func(s consensus.Server) bool { return r.standbyAnswers(waiting, s) })
		var still []consensus.Server
		for i, s := range silent {
			if !answered[i] {
				still = append(still, s)
			}
		}
		if silent = still; len(silent) == 0 {
			return
		}
		if !sleep.For(waiting, standbyPause) {
			if ctx.Err() == nil && r.findChild() == "" {
				r.cfg.Log.Warn("starting without an answer from a standby: if it was recovered, two clusters grant locks until they meet", "address", silent[0].Address)
			}
			return
		}
	}
}

// standbyAnswers reports whether a standby answers as the server that it was, and is not making a new cluster. It notes
// a child that an answer shows.
func (r *Recovery) standbyAnswers(ctx context.Context, s consensus.Server) bool {
	return slices.ContainsFunc(r.askAll(ctx, membership.Addresses(r.cfg.Gossip, string(s.ID), s.Address), survey()), func(a answer) bool {
		if child := cmp.Or(a.GetRecovery().GetChild(), a.ClusterId); r.isChild(child) && r.knownChild() == "" {
			r.noteChild(child)
		}
		return a.ServerId == string(s.ID) && !a.GetRecovery().GetBegins()
	})
}

// AwaitsStandbys says for whom AwaitStandbys waits, or returns nil. nameOf returns the name of a server's agent, or "".
func (r *Recovery) AwaitsStandbys(nameOf func(serverID string) string) *finding.Finding {
	awaited := r.awaited.Load()
	if awaited == nil {
		return nil
	}
	var names []string
	for _, s := range *awaited {
		names = append(names, cmp.Or(nameOf(string(s.ID)), s.Address))
	}
	return finding.NoClusterStandby.New(finding.Values{"seconds": standbyTimeout.Seconds(), "agents": finding.FirstOf(names)})
}
