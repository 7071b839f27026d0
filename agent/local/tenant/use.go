package tenant

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// useTimeout keeps a silent leader from failing a scrape.
const useTimeout = time.Second

// use asks the leader how much of its quotas the tenant uses. It returns nil if there is no answer.
// The leader does not count the read of a scrape among the tenant's requests.
func (s *Sidecar) use(ctx context.Context, scrape bool) *linkpb.TenantUse {
	if s.Reach() != api.Reason_REASON_OK {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, useTimeout)
	defer cancel()
	r, _ := s.Plain().Query(ctx, &linkpb.Query{Upkeep: scrape, Query: &linkpb.Query_Tenant{Tenant: &linkpb.GetTenant{}}})
	return r.GetTenant()
}

// addObstacles adds why applications get no new locks although the leader accepts this sidecar. use may be nil.
func (s *Sidecar) addObstacles(to *finding.List, use *linkpb.TenantUse) {
	me := s.identity.Load()
	prefix := string(me.prefix)
	overlaps := func(allowed string) bool {
		return strings.HasPrefix(prefix, allowed) || strings.HasPrefix(allowed, prefix)
	}
	if me.Tenant != "" && !slices.ContainsFunc(me.Prefixes, overlaps) {
		if s.cfg.Prefix != nil {
			to.Add(finding.TenantOwnPrefix.New(finding.Values{"tenant": me.Tenant, "prefix": strconv.Quote(prefix)}))
		} else {
			to.Add(finding.TenantPrefix.New(finding.Values{"tenant": me.Tenant, "prefix": strconv.Quote(prefix)}))
		}
	}
	if use != nil && use.MemoryBytes >= use.MemoryBytesMax {
		to.Add(finding.TenantMemory.New(finding.Values{"tenant": me.Tenant}))
	}
}
