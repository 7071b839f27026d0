package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// Summary puts the most urgent condition of a status into words. It is empty if all is well.
func Summary(s *api.StatusResponse) string { return summary(s, Of(s)) }

func summary(s *api.StatusResponse, v Verdict) string {
	all, gone := voters(s, anyNode), voters(s, isMissing)
	missing := ""
	if len(gone) > 0 {
		missing = " (missing: " + list(gone) + ")"
	}
	if lost := agentsWith(s, finding.DiskLost); len(lost) == 1 {
		missing += "; " + lost[0] + " has lost its disk"
	} else if len(lost) > 1 {
		missing += "; " + list(lost) + " have lost their disks"
	}
	switch v.Worst() {
	case NoCluster:
		return cmp.Or(s.GetDoing(), "this agent belongs to no cluster yet")
	case Problem:
		switch rest := v[1:]; {
		case finding.CannotConnect.In(s.Findings) && !s.HasQuorum: // it cannot tell who is missing
		case s.Reach == api.Reason_REASON_NO_QUORUM, s.Reach == api.Reason_REASON_NO_LEADER:
			return Unreachable(s.Reach) + missing + "; " + s.Doing
		case rest.Degraded(): // a problem can last for weeks, and must not hide a missing voter
			return s.Doing + "; also degraded: " + summary(s, rest)
		}
		return s.Doing
	case NoQuorum:
		return Unreachable(s.Reach) + missing + "; holds stay valid to their deadlines"
	case NoLeader:
		return Unreachable(s.Reach) + missing
	case Draining:
		return "this agent is being drained; raftlock admin drain --cancel ends that"
	case Full:
		return fullText(s)
	case Starting:
		return s.Starting + "; stop no other host"
	case CatchingUp:
		return fmt.Sprintf("this voter catches up, and lacks %d of the log's entries", s.Behind)
	case VoterMissing:
		return fmt.Sprintf("%d of %d voters missing: %s", len(gone), len(all), list(gone))
	case TooFewVoters:
		return fmt.Sprintf("only %d of %d voters", len(all), s.VotersWanted)
	case SlowVoter:
		return "slow disk or CPU on " + list(voters(s, (*api.Node).GetSlow))
	case LowOnSpace:
		return cmp.Or(diskFaults(s), "little disk space on "+list(lowOnSpace(s)))
	case NotCounted:
		names := voters(s, isNotCounted)
		return fmt.Sprintf("%d of %d voters not counted: %s", len(names), len(all), list(names))
	case TenantsFault:
		return "tenants: " + s.TenantsFault
	}
	return ""
}

// Unreachable says what an agent does not reach. The cluster may work without that agent.
func Unreachable(reach api.Reason) string {
	if reach == api.Reason_REASON_NO_QUORUM {
		return "no quorum is reachable from this host"
	}
	return "no leader is reachable from this host"
}

// fullText says why the cluster has no room for locks. One full disk is enough for that while another voter is missing.
func fullText(s *api.StatusResponse) string {
	cure := ", so new locks are refused; release locks, or free disk space"
	if s.GetStateMaxBytes() == 0 { // not even an empty state would fit
		cure = ", so new locks are refused; free disk space"
	}
	short, gone := lowOnSpace(s), voters(s, isMissing)
	switch faults := diskFaults(s); {
	case faults != "" && s.GetStateMaxBytes() == 0:
		return "too few voters can store new locks: " + faults
	case faults != "": // the others are a majority, and are full
		return "too few voters can store new locks: " + faults + "; release locks, or free disk space"
	case len(short) == 0 && s.GetStateMaxBytes() == 0:
		return "too few voters can store new locks: their disks are full, or refuse writes"
	case len(short) == 0: // a brief status names no voters
		return "too few voters have disk space" + cure
	case len(short) == len(voters(s, anyNode)):
		return "the voters' disks are full" + cure
	case len(gone) > 0:
		return "too few voters have disk space (short of space: " + list(short) + "; missing: " + list(gone) + ")" + cure
	}
	return "too few voters have disk space (short of space: " + list(short) + ")" + cure
}

// diskFaults says what is wrong with the voters' disks, if one of them refuses writes. Otherwise it returns "".
func diskFaults(s *api.StatusResponse) string {
	var texts []string
	short := lowOnSpace(s)
	for _, f := range s.GetFindings() {
		if i := slices.Index(short, f.Values["agent"]); i >= 0 && finding.DiskRefuses.Is(f) {
			texts, short = append(texts, f.Text), slices.Delete(short, i, i+1)
		}
	}
	if len(texts) > 0 && len(short) > 0 {
		texts = append(texts, "little disk space on "+list(short))
	}
	return strings.Join(texts, "; ")
}

// agentsWith names the agents about which the status has a kind of finding.
func agentsWith(s *api.StatusResponse, kind *finding.Row) (names []string) {
	for _, f := range s.GetFindings() {
		if kind.Is(f) {
			names = append(names, f.Values["agent"])
		}
	}
	return names
}

// voters names the voters for which is returns true.
func voters(s *api.StatusResponse, is func(*api.Node) bool) (names []string) {
	for _, n := range s.GetNodes() {
		if n.Role == api.Node_ROLE_VOTER && is(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

func anyNode(*api.Node) bool { return true }

func isMissing(n *api.Node) bool { return !n.Alive }

func isNotCounted(n *api.Node) bool { return n.NotCounted != "" }

func lowOnSpace(s *api.StatusResponse) []string {
	return voters(s, func(n *api.Node) bool { return IsLow(s.StateBytes, n.StateMaxBytes) })
}

func list(names []string) string { return strings.Join(names, ", ") }
