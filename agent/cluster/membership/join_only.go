package membership

import (
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// An emptied agent cannot tell a rebuild from its cluster's first start. With Config.JoinOnly it assumes a
// rebuild, until an administrator says otherwise (Init).

// joinOnlyRefusal is why such an agent is not one of the first voters. The founder shows it after the agent's name.
const joinOnlyRefusal = "it waits for raftlock admin init, since --join-only is set"

// awaitCluster is the step of an agent with Config.JoinOnly that sees no cluster.
func (b *Bootstrap) awaitCluster(v snapshot) time.Duration {
	if len(v.foreignTargets) > 0 {
		b.setDoing(finding.NoClusterForeign.New(finding.Values{"failure": finding.FirstOf(v.foreignTargets)}), finding.FoundsNone.New(nil))
	} else {
		b.setDoing(finding.NoCluster.New(nil), append(b.settingsHints(v), finding.FoundsNone.New(nil))...)
	}
	return warnInterval
}

// withJoinOnlyHint completes the reason why this agent waits for other candidates. An ordinary first start is over
// before the hint is due.
func (b *Bootstrap) withJoinOnlyHint(c choice, v snapshot, now time.Time) choice {
	switch left := b.candidatesSince.Add(b.cfg.Still + roundPause).Sub(now); {
	case len(v.candidates) == 0, len(b.settingsHints(v)) > 0, v.ordered: // the cause is known
	case left > 0:
		c.wait = min(c.wait, left)
	default:
		c.causes.Add(finding.OtherJoinsOnly.New(nil)) // gossip does not show whether they have the setting
	}
	return c
}
