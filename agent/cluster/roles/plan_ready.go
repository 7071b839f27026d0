package roles

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// An autoscaler or a disruption budget stops the next host as soon as a new agent is ready. So a
// starting agent is ready only when the cluster can survive that stop. While it waits, the leader
// replaces a dead voter early.
//
// If the new host starts before the old one stops, the next new agent waits and repairs the loss.
// So at most one voter is missing.

// silentMax is how long an unreachable voter may delay a starting agent before it is replaced,
// unless an administrator has set Situation.ReplaceAfter.
const silentMax = 10 * time.Second

// silenceLimit returns how long an unreachable voter may delay a starting agent before it is
// replaced.
func (s Situation) silenceLimit() time.Duration {
	if s.ReplaceSooner {
		return min(silentMax, s.ReplaceAfter)
	}
	return s.ReplaceAfter
}

// overdue reports whether a voter has delayed a starting agent for too long. A voter whose agent
// runs gets more time, since it may just have restarted. A voter that already counts as failed
// (gone) is never overdue, or it would be removed without a replacement.
func (s Situation) overdue(v Server) bool {
	if v.Awaited == 0 || s.ReplaceAfter == 0 || s.gone(v) {
		return false
	}
	return !v.Running && v.Away >= s.silenceLimit() || v.Awaited >= max(s.silenceLimit(), restart)
}

// readiness decides, for one situation, whether starting agents are ready.
type readiness struct {
	Situation // without the candidates, because awaits goes through it for each starting agent
	// repairable is true if the leader is about to add a missing voter or remove a dead one.
	repairable bool
}

func (s Situation) readiness() readiness {
	later := s.future().with(Voter)
	s.Servers = s.members()
	now := s.with(Voter)
	halfDone := len(now)%2 == 0 && len(later) < len(now) // the new voter is added, the old one not yet removed
	return readiness{s.sorted(), s.Settling || len(without(later, now)) > 0 || halfDone}
}

// awaits says what the starting agent with this server id waits for, or "" if it is ready. entry is
// the index of a log entry that was written after the agent had linked to the leader.
func (r readiness) awaits(id string, entry uint64) string {
	voters := r.with(Voter)
	lacking := filter(voters, func(v Server) bool { return v.Has < entry && !r.leads(v) })
	catchingUp := filter(voters, Server.catchingUp)
	if has(lacking, Server{ID: id}) || has(catchingUp, Server{ID: id}) {
		return finding.AwaitsOwnLog.Text
	}
	if r.ReplaceAfter == 0 {
		return ""
	}
	if i := slices.IndexFunc(lacking, func(v Server) bool { return v.expected() || r.repairable }); i >= 0 {
		return finding.AwaitsReplacement.New(finding.Values{"voter": lacking[i].Name}).Text
	}
	// If new hosts that cannot vote were ready, an autoscaler would stop the old ones until the quorum is lost.
	stuck := filter(r.with(Standby), func(v Server) bool { return v.Stuck })
	if has(stuck, Server{ID: id}) && len(voters)-len(lacking) < r.Voters {
		return finding.AwaitsVote.Text
	}
	// A voter that stores its log is not replaced for lagging, so the wait for it has a limit.
	if i := slices.IndexFunc(catchingUp, func(v Server) bool { return v.Behind < restart }); i >= 0 {
		return finding.AwaitsVoter.New(finding.Values{"voter": catchingUp[i].Name}).Text
	}
	if len(voters) < r.Voters && r.repairable {
		return finding.AwaitsVoters.New(finding.Values{"target": r.wanted()}).Text
	}
	return ""
}
