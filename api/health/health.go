// Package health decides how healthy a cluster is, as one agent sees it, and words that verdict.
// raftlock status, raftlock run, the web page, the probes and the gauges only report it.
package health

import (
	"slices"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// Condition is one way in which an agent or its cluster is not healthy.
type Condition string

// The conditions, the most urgent first.
const (
	NoCluster    Condition = "no_cluster"     // the agent belongs to no cluster yet
	Problem      Condition = "problem"        // see StatusResponse.Doing
	NoQuorum     Condition = "no_quorum"      // the agent reaches too few voters
	NoLeader     Condition = "no_leader"      // it reaches no leader that can commit
	Draining     Condition = "draining"       // it is being drained
	Full         Condition = "full"           // the voters' disks have no room for more locks
	Starting     Condition = "starting"       // it has not been ready since its start, or is a member on a detour
	CatchingUp   Condition = "catching_up"    // it is a voter, and lacks a part of the log
	VoterMissing Condition = "voter_missing"  // a voter does not answer, or its disk hangs
	TooFewVoters Condition = "too_few_voters" // there are fewer voters than wanted
	SlowVoter    Condition = "slow_voter"     // a voter's disk or CPU is slow
	LowOnSpace   Condition = "low_on_space"   // a voter's disk has little room left
	NotCounted   Condition = "not_counted"    // a voter is alive, but does not count; see Node.NotCounted
	TenantsFault Condition = "tenants_fault"  // see StatusResponse.TenantsFault
)

// Verdict lists the conditions that apply, the most urgent first. It is empty if all is well.
type Verdict []Condition

// Of judges an agent's status.
func Of(s *api.StatusResponse) (v Verdict) {
	gone, findings := len(voters(s, isMissing)), finding.List(s.GetFindings())
	problem := findings.First(finding.Problem)
	add := func(c Condition, applies bool) {
		if applies {
			v = append(v, c)
		}
	}
	noQuorum := s.GetReach() == api.Reason_REASON_NO_QUORUM
	add(NoCluster, s.GetClusterId() == "")
	add(Problem, problem != nil)
	add(NoQuorum, noQuorum)
	add(NoLeader, !noQuorum && (!s.GetHasQuorum() || s.Reach == api.Reason_REASON_NO_LEADER))
	add(Draining, s.GetDraining())
	add(Full, s != nil && s.StateMaxBytes != nil && s.StateBytes >= *s.StateMaxBytes)
	add(Starting, findings.First(finding.Starting) != nil)
	add(CatchingUp, s.GetBehind() > 0)
	add(VoterMissing, gone > 0)
	add(TooFewVoters, len(voters(s, anyNode))-gone < int(s.GetVotersWanted()))
	add(SlowVoter, len(voters(s, (*api.Node).GetSlow)) > 0)
	add(LowOnSpace, len(lowOnSpace(s)) > 0)
	add(NotCounted, len(voters(s, isNotCounted)) > 0) // after the conditions that may be its cause
	add(TenantsFault, findings.First(finding.Fault) != nil)
	if finding.RestartFails.Is(problem) && !(v.Grants() && v.Ready()) { // a later failure must not hide why locks fail now
		return slices.DeleteFunc(v, func(c Condition) bool { return c == Problem })
	}
	return v
}

// MayFail returns how many more voters may fail, so that those which count are still a majority.
func MayFail(s *api.StatusResponse) int {
	counted := voters(s, func(n *api.Node) bool { return n.Alive && !isNotCounted(n) })
	return max(len(counted)-int(s.GetQuorumSize()), 0)
}

// IsLow reports whether a state takes three quarters of the room that a disk has for it, or more.
// A room that is not known is nil.
func IsLow(stateBytes uint64, stateMaxBytes *uint64) bool {
	return stateMaxBytes != nil && stateBytes >= *stateMaxBytes/4*3
}

// Has reports whether one of the conditions applies.
func (v Verdict) Has(conditions ...Condition) bool {
	return slices.ContainsFunc(v, func(c Condition) bool { return slices.Contains(conditions, c) })
}

// Worst returns the most urgent condition, or "" if all is well.
func (v Verdict) Worst() Condition {
	if len(v) == 0 {
		return ""
	}
	return v[0]
}

// Grants reports whether this host's applications can get a lock.
func (v Verdict) Grants() bool { return !v.Has(NoCluster, NoQuorum, NoLeader, Draining, Full) }

// Degraded reports whether something is wrong, although locks work and the agent needs no repair.
func (v Verdict) Degraded() bool { return len(v) > 0 && v.Grants() && !v.Has(Problem) }

// Ready reports whether the agent does its part, so that another host may be stopped. Full disks do
// not count: holders still need the agent, and a new host may be the cure.
func (v Verdict) Ready() bool {
	return !v.Has(NoCluster, NoQuorum, NoLeader, Draining, Starting, CatchingUp)
}
