package membership

import (
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// expectMax is the highest value of Config.Expect.
	expectMax = 5
	// silenceMax is how long after its start an agent waits for silent join targets, before it founds a
	// cluster alone.
	silenceMax = time.Minute
)

// awaitsSilentTargets reports whether an agent that would found a cluster alone must wait for its join
// targets. If the cluster has grown and this host has lost its disk, only they can tell it so.
//
// The wait is limited, because at a true first start the other hosts may not exist yet.
func (b *Bootstrap) awaitsSilentTargets(v snapshot, now time.Time) bool {
	if b.cfg.Expect > 1 || b.cfg.SilentTargets == nil {
		return false
	}
	silent, left := b.cfg.SilentTargets(), b.began.Add(silenceMax).Sub(now)
	switch {
	case len(silent) > 0 && left > 0:
		b.setDoing(finding.NoClusterAlone.New(finding.Values{"seconds": silenceMax.Seconds(), "target": finding.FirstOf(silent)}))
		b.unanswered = true
		return true
	case v.untried:
		b.unanswered = true
	case b.unanswered:
		// Gossip shows the members of a target only a moment after it has answered.
		b.unanswered, b.notBefore = false, later(b.notBefore, now.Add(min(b.cfg.Still, roundPause)))
		if len(silent) > 0 {
			b.log.Warn("no longer waiting for the join targets that do not answer: if a cluster runs there, this agent starts a second one", "targets", silent)
		}
	}
	return false
}

// ExpectWarning warns if the cluster has more voters than this agent would found one with. Otherwise it returns nil.
func (c Config) ExpectWarning(voters int) *finding.Finding {
	switch want := min(voters, expectMax); {
	case c.Forwarder || c.Expect >= want:
		return nil
	case c.JoinOnly:
		return finding.LowExpectJoinOnly.New(finding.Values{"expect": c.Expect, "voters": voters, "wanted": want})
	default:
		return finding.LowExpect.New(finding.Values{"expect": c.Expect, "voters": voters, "wanted": want})
	}
}
