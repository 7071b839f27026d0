package guard

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/internal/finding"
)

// A sidecar without --prefix takes the first prefix that the leader names, and keeps it while it runs. If
// two sidecars of a tenant took different ones, a name would mean two locks.
//
//   - While the tenant uses a default prefix, the leader names that one first, whatever the file's order is.
//   - The file decides once the tenant is idle, may no longer use that prefix, or uses the file's too.
//   - If the file would decide, but its first prefix is disputed, a new sidecar is refused.
//   - Every default prefix in use that is not the file's first is reported.

// reconnectTime is how long sidecars take at most to come back after an edit or an election.
const reconnectTime = 10 * time.Second

// defaultPrefix is the prefix that a tenant's new sidecars get. The Guard's mutex guards it.
type defaultPrefix struct {
	prefix   string
	sidecars int           // how many connected sidecars use it
	leftAt   time.Duration // when the last of them left
}

// binds reports whether new sidecars must get this prefix. hasLocks says whether the tenant has anything
// in the state. p may be nil.
func (p *defaultPrefix) binds(t *tenants.Tenant, hasLocks bool, now time.Duration) bool {
	return p != nil && t.Has(p.prefix) && (p.sidecars > 0 || hasLocks || now-p.leftAt < reconnectTime)
}

// needsDisputedPrefix reports whether choosePrefix would give this sidecar a first prefix that the
// tenant's other sidecars may not have. The caller holds the Guard's mutex.
func (s *Sidecar) needsDisputedPrefix() bool {
	return !s.login.OwnPrefix && s.login.DefaultPrefix == nil && s.login.PrefixDisputed() &&
		!s.guard.prefixes[s.tenant.Name].binds(s.tenant, s.hasLocks, s.clock())
}

// choosePrefix sets s.prefix. The caller holds the Guard's mutex.
func (s *Sidecar) choosePrefix() {
	if s.login.OwnPrefix {
		return
	}
	first, taken := s.tenant.Prefixes[0], s.login.DefaultPrefix
	common := s.guard.prefixes[s.tenant.Name]
	binds := common.binds(s.tenant, s.hasLocks, s.clock())
	switch {
	case taken == nil && !binds:
		common = &defaultPrefix{prefix: first}
	case taken == nil, binds && *taken == common.prefix:
	case !binds || *taken == first:
		common = &defaultPrefix{prefix: *taken}
	default:
		s.prefix = &defaultPrefix{prefix: *taken, sidecars: 1} // it differs from both
		return
	}
	common.sidecars++
	s.prefix, s.guard.prefixes[s.tenant.Name] = common, common
}

// leavePrefix undoes choosePrefix. The caller holds the Guard's mutex.
func (s *Sidecar) leavePrefix() {
	if s.prefix != nil {
		s.prefix.sidecars--
		s.prefix.leftAt = s.clock()
	}
}

// prefixes returns the tenant's prefixes, with the one that this sidecar is to take first.
func (s *Sidecar) prefixes() []string {
	t := s.login.Tenant
	if s.prefix == nil || !t.Has(s.prefix.prefix) {
		return t.Prefixes
	}
	others := slices.DeleteFunc(slices.Clone(t.Prefixes), func(p string) bool { return p == s.prefix.prefix })
	return append([]string{s.prefix.prefix}, others...)
}

// prefixProblem reports a default prefix in use that is not the tenant's first, or returns nil.
func (g *Guard) prefixProblem(t *tenants.Tenant) *tenants.Problem {
	hasLocks := g.memoryOf(t) > 0
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.prefixes[t.Name]; p.binds(t, hasLocks, g.cfg.Clock()) && p.prefix != t.Prefixes[0] {
		return tenants.NewProblem(finding.TenantsPrefix.New(finding.Values{"tenant": t.Name, "prefix": tenants.Quote(p.prefix), "first": tenants.Quote(t.Prefixes[0])}))
	}
	if s := g.firstSidecar(t.Name, func(s *Sidecar) bool { return s.prefix != nil && s.prefix.prefix != t.Prefixes[0] }); s != nil {
		return tenants.NewProblem(finding.TenantsSidecarPrefix.New(finding.Values{"sidecar": fmt.Sprintf("%.100s", s.agent), "prefix": tenants.Quote(s.prefix.prefix), "first": tenants.Quote(t.Prefixes[0])}))
	}
	return nil
}
