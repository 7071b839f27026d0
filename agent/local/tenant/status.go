package tenant

import (
	"context"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/route"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/finding/report"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// Problems returns the problems that this sidecar knows of without asking the leader.
func (s *Sidecar) Problems() finding.List { return s.problems(nil) }

// problems is Problems, with those that the leader's answer shows. use may be nil.
func (s *Sidecar) problems(use *linkpb.TenantUse) finding.List {
	list := s.cfg.Problems.List()
	list.Add(s.router.Trouble(), s.unknownToken(use))
	if s.ClusterID() == "" {
		list.Add(finding.NoClusterForTenant.New(nil))
	}
	s.addObstacles(&list, use)
	return list
}

// OwnStatus returns the part of the status that needs no request.
func (s *Sidecar) OwnStatus() *api.StatusResponse {
	reach := s.Reach()
	return &api.StatusResponse{Agent: s.Name(), ClusterId: s.ClusterID(), Reach: reach, HasQuorum: reach == api.Reason_REASON_OK}
}

// Started reports whether this sidecar has been ready since its start.
func (s *Sidecar) Started() bool {
	if !s.wasReady.Load() && health.Of(s.OwnStatus()).Ready() {
		s.wasReady.Store(true)
	}
	return s.wasReady.Load()
}

// Describe implements service.Tenant.
func (s *Sidecar) Describe(ctx context.Context, to *api.StatusResponse) {
	leader, me := s.router.Leader(), s.identity.Load()
	to.LeaderId, to.LeaderName, to.Term = leader.ServerID, leader.Address, leader.Term // a tenant learns no names of servers
	to.Nodes = []*api.Node{{Name: me.Agent, Role: api.Node_ROLE_TENANT, Alive: true, Version: to.Version}}
	to.HasQuorum = to.HasQuorum && leader != (route.Leader{})
	use := s.use(ctx, false)
	report.Add(to, append(s.problems(use), s.router.UnderWay())...)
	if me.Tenant != "" {
		to.OwnTenant = &api.OwnTenant{
			Name: me.Tenant, Prefix: string(me.prefix), Prefixes: me.Prefixes, TokenExpiresUnixSeconds: me.Expires,
			Sidecars: use.GetSidecars(), SidecarsMax: use.GetSidecarsMax(), MemoryBytes: use.GetMemoryBytes(), MemoryBytesMax: use.GetMemoryBytesMax(),
			RequestsPerSecondMax: use.GetRequestsPerSecondMax(), Refusals: use.GetRefusals(),
		}
	}
}

// observed returns the state for a scrape.
func (s *Sidecar) observed() telemetry.State {
	c := s.Census()
	use := s.use(context.Background(), true) // it has a timeout
	other := len(s.problems(use)) > 0
	state := telemetry.State{
		Active: c.Holds, Waiters: c.Waits, Sessions: c.Sessions, Role: telemetry.Tenant, ClusterID: s.ClusterID(), Holds: s.holdAges,
		Backlog: s.Backlog(),
		Serving: health.Of(s.OwnStatus()).Grants(), Problems: map[string]bool{telemetry.ProblemOther: other},
	}
	if use != nil {
		state.OwnTenant = &telemetry.TenantUse{
			Name: use.Name, Sidecars: int64(use.Sidecars), SidecarsMax: int64(use.SidecarsMax), MemoryBytes: int64(use.MemoryBytes), MemoryBytesMax: int64(use.MemoryBytesMax),
			RequestsPerSecondMax: int64(use.RequestsPerSecondMax), Refusals: use.Refusals,
		}
	}
	return state
}
