package health

import (
	"slices"
	"strconv"
	"strings"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// Summary puts the most urgent condition of a status into words. It is empty if all is well.
func Summary(s *api.StatusResponse) string { return finding.Sentence(summary(s, Of(s))...) }

func summary(s *api.StatusResponse, v Verdict) finding.List {
	findings, all := finding.List(s.GetFindings()), len(voters(s, anyNode))
	problem := findings.First(finding.Problem)
	switch v.Worst() {
	case NoCluster:
		if v.Has(Problem) {
			return finding.List{problem}
		}
		return finding.List{finding.NotInCluster.New(nil)}
	case Problem:
		switch rest := v[1:]; {
		case finding.CannotConnect.In(findings) && !s.HasQuorum: // it cannot tell who is missing
		case finding.VotersUnreachable.Is(problem) && problem.Cure == "": // nothing has failed: the voter has said what it waits for
		case s.Reach == api.Reason_REASON_NO_QUORUM, s.Reach == api.Reason_REASON_NO_LEADER:
			return append(unreachable(s), problem)
		case rest.Degraded(): // a problem can last for weeks, and must not hide a missing voter
			return finding.List{problem, finding.AlsoDegraded.New(finding.Values{"summary": finding.Sentence(summary(s, rest)...)})}
		}
		return finding.List{problem}
	case NoQuorum:
		return append(unreachable(s), finding.HoldsStayValid.New(nil))
	case NoLeader:
		return unreachable(s)
	case Draining:
		return finding.List{finding.Draining.New(nil)}
	case Full:
		return full(s)
	case Starting:
		return finding.List{findings.First(finding.Starting), finding.StopNoOther.New(nil)}
	case CatchingUp:
		return finding.List{finding.CatchingUp.New(finding.Values{"entries": s.Behind})}
	case VoterMissing:
		gone := voters(s, isMissing)
		return finding.List{finding.VotersMissing.New(finding.Values{"count": len(gone), "voters": all, "agents": list(gone)})}
	case TooFewVoters:
		return finding.List{finding.TooFewVoters.New(finding.Values{"count": all, "voters": s.VotersWanted})}
	case SlowVoter:
		return finding.List{finding.SlowVoters.New(finding.Values{"agents": list(voters(s, (*api.Node).GetSlow))})}
	case LowOnSpace:
		return diskFaults(s)
	case NotCounted:
		names := voters(s, isNotCounted)
		return finding.List{finding.VotersUncounted.New(finding.Values{"count": len(names), "voters": all, "agents": list(names)})}
	case TenantsFault:
		return finding.List{finding.TenantsFault.New(finding.Values{"fault": finding.Sentence(findings.First(finding.Fault))})}
	}
	return nil
}

// unreachable says what an agent does not reach. The cluster may work without that agent.
func unreachable(s *api.StatusResponse) (words finding.List) {
	gone, noQuorum := list(voters(s, isMissing)), s.Reach == api.Reason_REASON_NO_QUORUM
	for _, f := range s.Findings {
		if answering := f.Values["answering"]; answering != "" { // this count is newer than Reach and gossip
			if noQuorum = false; answering != strconv.Itoa(len(voters(s, (*api.Node).GetAlive))) {
				gone = ""
			}
		}
	}
	switch {
	case noQuorum && gone == "":
		words.Add(finding.NoQuorum.New(nil))
	case noQuorum:
		words.Add(finding.NoQuorumNamed.New(finding.Values{"agents": gone}))
	case gone == "":
		words.Add(finding.NoLeader.New(nil))
	default:
		words.Add(finding.NoLeaderNamed.New(finding.Values{"agents": gone}))
	}
	var lost []string
	for _, f := range s.Findings {
		if finding.DiskLost.Is(f) {
			lost = append(lost, f.Values["agent"])
		}
	}
	if len(lost) == 1 {
		words.Add(finding.OneDiskLost.New(finding.Values{"agent": lost[0]}))
	} else if len(lost) > 1 {
		words.Add(finding.DisksLost.New(finding.Values{"agents": list(lost)}))
	}
	return words
}

// full says why the cluster has no room for locks. One full disk is enough for that while another voter is missing.
func full(s *api.StatusResponse) finding.List {
	noRoom := s.GetStateMaxBytes() == 0 // not even an empty state would fit
	cure := finding.ReleaseLocks.New(nil)
	if noRoom {
		cure = finding.FreeSpace.New(nil)
	}
	short, gone := lowOnSpace(s), voters(s, isMissing)
	switch faults := diskFaults(s); {
	case finding.DiskRefuses.In(faults) && noRoom:
		return finding.List{finding.DisksRefuse.New(finding.Values{"faults": finding.Sentence(faults...)})}
	case finding.DiskRefuses.In(faults): // the others are a majority, and are full
		return finding.List{finding.DisksRefuse.New(finding.Values{"faults": finding.Sentence(faults...)}), cure}
	case len(short) == 0 && noRoom:
		return finding.List{finding.FullOrRefusing.New(nil)}
	case len(short) == 0: // a brief status names no voters
		return finding.List{finding.Full.New(nil), cure}
	case len(short) == len(voters(s, anyNode)):
		return finding.List{finding.FullEverywhere.New(nil), cure}
	case len(gone) > 0:
		return finding.List{finding.FullOrMissing.New(finding.Values{"agents": list(short), "missing": list(gone)}), cure}
	}
	return finding.List{finding.FullNamed.New(finding.Values{"agents": list(short)}), cure}
}

// diskFaults says which voters' disks refuse writes, and which others have little room.
func diskFaults(s *api.StatusResponse) (faults finding.List) {
	short := lowOnSpace(s)
	for _, f := range s.GetFindings() {
		if i := slices.Index(short, f.Values["agent"]); i >= 0 && finding.DiskRefuses.Is(f) {
			faults, short = append(faults, f), slices.Delete(short, i, i+1)
		}
	}
	if len(short) > 0 {
		faults.Add(finding.LowOnSpace.New(finding.Values{"agents": list(short)}))
	}
	return faults
}

// voters names the voters for which is returns true.
func voters(s *api.StatusResponse, is func(*api.Node) bool) (names []string) {
	for _, n := range s.GetNodes() {
		if n.Role == api.Node_ROLE_VOTER && is(n) {
			names = append(names, finding.Called(n.Name, n.ServerId))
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
