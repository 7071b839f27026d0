package agent

import (
	"cmp"
	"time"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// survivorAfter is how long a restarted member must run without a quorum before it counts as started.
const survivorAfter = 30 * time.Second

// ClearProblem ends what ReportProblem has reported.
func (a *Agent) ClearProblem() { a.problem.Store(nil) }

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
// disk may have the last copy of the locks.
func (a *Agent) Started() bool {
	if a.wasReady.Load() {
		return true
	}
	v, node := health.Of(a.statusWithoutDetour()), a.Node()
	if v.Ready() || v.Has(health.NoQuorum) && node != nil && node.HasState() && a.cfg.Clock()-a.startedAt >= survivorAfter {
		a.wasReady.Store(true)
	}
	return a.wasReady.Load()
}
