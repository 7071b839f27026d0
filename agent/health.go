package agent

import (
	"cmp"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/local/problem"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// survivorAfter is how long a restarted member must run without a quorum before it counts as started.
const survivorAfter = 30 * time.Second

// Problems returns what this agent is waiting for, and what is wrong with it. It asks no other agent.
func (a *Agent) Problems() problem.List {
	list, boot := a.cfg.Problems.List(), a.bootstrap.Status()
	list[problem.Duplicate] = a.duplicates.Problem()
	list[problem.Rival] = a.recovery.RivalProblem()
	list[problem.RecoveryWait], list[problem.Recovery] = a.recovery.Doing()
	list[problem.RaftServer] = a.member.Problem()
	if a.leaderReached() == "" {
		list[problem.Certificate] = textOf(a.cfg.CertificateProblem)
	}
	if a.ClusterID() == "" {
		list[problem.NoCluster] = a.whyNoCluster(boot)
	} else if a.isolated() {
		list[problem.Isolated] = seesNobody + cmp.Or(a.whyApart(), a.joinAdvice())
	}
	if len(boot.Clusters) > 1 {
		list[problem.TwoClusters] = "sees more than one cluster in its gossip pool: " + strings.Join(boot.Clusters, " ")
	}
	return list
}

// Doing is that of Problems.
func (a *Agent) Doing() string { return a.Problems().Doing() }

// whyNoCluster says what an agent without a cluster is waiting for.
func (a *Agent) whyNoCluster(boot membership.Status) string {
	doing := strings.Join(append([]string{boot.Doing}, boot.Of...), " ")
	if boot.List != "" {
		doing += " (list " + boot.List + " of " + boot.Founder + ")"
	}
	if cause := a.whyApart(); cause != "" {
		doing += "; " + cause
	} else if a.cfg.Joins && a.peers.Alone() {
		doing += a.withFailedJoin(findsNobody)
	}
	return doing
}

// OwnStatus returns the part of the status that this agent knows without asking another. It takes an
// answered heartbeat as proof of a quorum.
func (a *Agent) OwnStatus() *api.StatusResponse {
	s := a.statusWithoutDetour()
	s.Starting = cmp.Or(s.Starting, a.brokenPathOfMember())
	return s
}

func (a *Agent) statusWithoutDetour() *api.StatusResponse {
	s := &api.StatusResponse{
		Agent: a.Name(), ServerId: a.ServerID(), ClusterId: a.ClusterID(), Reach: a.Reach(), Behind: a.Behind(), Starting: a.Starting(),
	}
	s.HasQuorum = s.Reach == api.Reason_REASON_OK
	_, s.Draining = a.Sessions().Draining()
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
	v, node := health.Of(a.statusWithoutDetour()), a.Node()
	survives := v.Has(health.NoQuorum) && node != nil && node.HasState() || a.recovery.Stopped()
	if v.Ready() || survives && a.cfg.Clock()-a.startedAt >= survivorAfter {
		a.wasReady.Store(true)
	}
	return a.wasReady.Load()
}
