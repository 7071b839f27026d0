package docs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/tests/needs"
)

const tenantsPage = "docs/tenants.md"

func TestTenantsPage(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "curl")
	t.Parallel()
	sh := newTerminal(t)
	sh.network = strings.Replace(sh.network, "127.25", "127.24", 1) // TestTutorial runs at the same time
	sh.follows(tenantsPage)
}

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
