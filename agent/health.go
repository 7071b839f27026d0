package agent

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// survivorAfter is how long a restarted member must run without a quorum before it counts as started.
const survivorAfter = 30 * time.Second

// justStarted reports whether this agent is in its usual time, and has reached no leader yet.
func (a *Agent) justStarted() bool {
	return a.cfg.Clock()-a.startedAt < membership.UsualTime && a.router.LastAnswered().ServerID == ""
}

// settling reports whether a voter or standby has just started or stopped, or this agent has just found a leader.
// The status guesses no cause meanwhile.
func (a *Agent) settling() bool {
	return a.peers.Settling() || a.leaderReached() != "" && a.Sessions().ReachAge() < membership.UsualTime
}

// Problems returns what this agent is waiting for, and what is wrong with it. It asks no other agent.
func (a *Agent) Problems() finding.List {
	host, boot := a.hostFindings(), a.bootstrap.Status()
	list := slices.DeleteFunc(slices.Clone(host), func(f *finding.Finding) bool {
		if finding.CannotConnect.Is(f) { // it needs a symptom, because a name may have an address that is of no use here
			return a.leaderReached() != "" || a.ClusterID() == "" && !a.peers.Alone()
		}
		return f.Severity != finding.Problem || finding.Certificate.Is(f) && a.leaderReached() != "" // then RestartFails says it
	})
	list.Add(a.duplicates.Problem(), a.recovery.RivalProblem(), a.recovery.Doing(), a.member.Problem())
	if a.ClusterID() == "" {
		list.Add(a.whyNoCluster(boot.Doing, host))
	} else if a.isolated() {
		row, cause := finding.Isolated, a.whyAlone(host)
		if cause == nil && !a.justStarted() {
			row = finding.IsolatedLong
		}
		list.Add(finding.Because(row.New(nil), cause))
	}
	if len(boot.Clusters) > 1 {
		list.Add(finding.TwoClusters.New(finding.Values{"clusters": strings.Join(boot.Clusters, " ")}))
	}
	return list
}

// whyNoCluster says what an agent without a cluster is waiting for. doing is that of its bootstrap.
func (a *Agent) whyNoCluster(doing *finding.Finding, host finding.List) *finding.Finding {
	if awaits := a.recovery.AwaitsStandbys(a.nameOf); awaits != nil {
		return awaits
	}
	cause := a.whyApart(host)
	if cause == nil && a.cfg.Joins && a.peers.Alone() {
		switch cause = a.whyAlone(host); {
		case a.bootstrap.ClusterID() != "": // it has been a member
		case cause == nil && !a.justStarted():
			cause = finding.FindsNobodyLong.New(nil)
		default:
			cause = finding.Because(finding.FindsNobody.New(nil), cause)
		}
	}
	if doing == nil && cause == nil { // the agent has only just started
		return nil
	}
	return finding.Because(cmp.Or(doing, finding.NoCluster.New(nil)), cause)
}

// OwnStatus returns the part of the status that this agent knows without asking another. It takes an
// answered heartbeat as proof of a quorum.
func (a *Agent) OwnStatus() *api.StatusResponse { return a.statusWith(a.brokenPathOfMember()) }

func (a *Agent) statusWith(detour *finding.Finding) *api.StatusResponse {
	s := &api.StatusResponse{
		Agent: a.Name(), ServerId: a.ServerID(), ClusterId: a.ClusterID(), Reach: a.Reach(), Behind: a.Behind(),
	}
	s.HasQuorum = s.Reach == api.Reason_REASON_OK
	_, s.Draining = a.Sessions().Draining()
	report.Add(s, finding.AwaitsLeader.Worded(a.Starting()), detour)
	return s
}

// Started reports whether this agent has been ready since its start. It is for a health check that
// destroys hosts, so it is also true for a member that restarted into a cluster without a quorum: its
// disk may have the last copy of the locks. The same goes for a cluster that a recovery has stopped, which an
// administrator may yet keep.
func (a *Agent) Started() bool {
	if a.wasReady.Load() {
		return true
	}
	v, node := health.Of(a.statusWith(nil)), a.Node()
	mayLackQuorum := v.Has(health.NoQuorum) || v.Has(health.NoLeader) && finding.CannotConnect.In(a.hostFindings())
	survives := mayLackQuorum && node != nil && node.HasState() || a.recovery.Stopped()
	if v.Ready() || survives && a.cfg.Clock()-a.startedAt >= survivorAfter {
		a.wasReady.Store(true)
	}
	return a.wasReady.Load()
}
