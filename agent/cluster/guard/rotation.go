package guard

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/internal/finding"
)

// nextToken returns the beginning of the hash of the login token in the sidecar's file. It is empty if
// that is unknown, and for a ServiceAccount token, which no operator rotates.
func (s *Sidecar) nextToken() string {
	hash := s.tokenInFile.Load()
	if hash == 0 || !s.login.Expires.IsZero() {
		return ""
	}
	return fmt.Sprintf("sha256:%08x", hash)
}

// WithoutPin reports the tenants whose connected sidecars would refuse a certificate, or returns nil.
func (g *Guard) WithoutPin(pin string) *tenants.Problem {
	lacksPin := func(s *Sidecar) bool { return len(s.login.Pins) > 0 && !slices.Contains(s.login.Pins, pin) }
	g.mu.Lock()
	defer g.mu.Unlock()
	var names []string
	for _, name := range slices.Sorted(maps.Keys(g.accounts)) {
		if g.firstSidecar(name, lacksPin) != nil {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return tenants.NewProblem(finding.TenantsPins.New(finding.Values{"tenants": fmt.Sprintf("%.200s", strings.Join(names, ", "))}))
}
