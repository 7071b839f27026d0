package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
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
	kinds := regexp.MustCompile(`ProblemKind = "(\w+)"`).FindAllStringSubmatch(read(t, "agent/cluster/tenants/problem.go"), -1)
	if len(kinds) == 0 {
		t.Fatal("found no kind")
	}
	for _, kind := range kinds {
		for _, page := range []string{"docs/metrics.md", "docs/repair.md"} { // another test compares the first with the gauges
			if !strings.Contains(read(t, page), "`"+kind[1]+"`") {
				t.Errorf("%s lacks %s", page, kind[1])
			}
		}
	}
}
