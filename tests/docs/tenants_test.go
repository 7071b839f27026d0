package docs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/internal/finding"
)

func TestTenantsPageHasTheDefaultQuotas(t *testing.T) {
	q := tenants.DefaultQuotas
	for _, row := range []string{
		fmt.Sprintf("| `sidecars` | %d |", q.Sidecars), fmt.Sprintf("| `memory` | %dMiB |", q.Memory>>20), fmt.Sprintf("| `requests-per-second` | %d |", q.RequestsPerSecond),
	} {
		if !strings.Contains(read(t, tenantsPage), row) {
			t.Errorf("%s has no row %q", tenantsPage, row)
		}
	}
}

func TestEachKindOfTenantsProblemHasItsGaugeAndItsCure(t *testing.T) {
	for _, r := range finding.Table {
		if !strings.HasPrefix(r.Code, "tenants_") || r.Severity == finding.Condition || r == finding.TenantsNoPort { // the gauge counts it as tenants_differ
			continue
		}
		for _, page := range []string{"docs/metrics.md", "docs/repair.md"} { // another test compares the first with the gauges
			if !strings.Contains(read(t, page), "`"+r.Code+"`") {
				t.Errorf("%s lacks %s", page, r.Code)
			}
		}
	}
}
