package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// ListTenantSidecars lists the sidecars of a tenant that are connected to the leader.
func (d *Admin) ListTenantSidecars(ctx context.Context, q *api.ListTenantSidecarsRequest) (*api.ListTenantSidecarsResponse, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	m, err := d.s.a.TenantLinks(ctx, q.Tenant)
	if err != nil {
		return nil, d.s.refusal(err, reads)
	}
	if !slices.ContainsFunc(m.Tenants, func(t *linkpb.TenantUse) bool { return t.Name == q.Tenant }) {
		return nil, refused(api.Reason_REASON_NOT_FOUND, fmt.Sprintf("the leader has no tenant %.80q", q.Tenant))
	}
	out := &api.ListTenantSidecarsResponse{}
	for _, l := range m.TenantLinks {
		out.Sidecars = append(out.Sidecars, &api.TenantSidecar{Name: l.Agent, Credential: l.Credential, TokenExpiresUnixSeconds: l.Expires, TokenInFile: l.TokenInFile, Pins: l.Pins})
	}
	return out, nil
}

// tenants returns the leader's tenants for the status.
func tenants(uses []*linkpb.TenantUse) (out []*api.Tenant) {
	for _, t := range uses {
		out = append(out, &api.Tenant{
			Name: t.Name, Sidecars: t.Sidecars, SidecarsMax: t.SidecarsMax, MemoryBytes: t.MemoryBytes, MemoryBytesMax: t.MemoryBytesMax,
			Requests: t.Requests, RequestsPerSecondMax: t.RequestsPerSecondMax, Refusals: t.Refusals,
		})
	}
	return out
}
