package tenant

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestATeamCanWatchItself(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "curl")
	c := startCluster(t, 1, map[string]string{"shop": "quotas: {memory: 1KiB}"})
	shop, large := c.sidecar("shop", "a"), strings.Repeat("x", 500)
	shop.expect(exitDenied, "operator for the prefix\n$", "run", "/bank/x", "--", "true")
	shop.expect(exitDenied, "operator for the prefix\n$", "admin", "force-release", "/bank/x")
	token, err := shop.Command("raftlock", "acquire", large, "--owner", large, "--ttl", "1h").Output()
	must(t, err)
	shop.expect(exitLater, "operator for a higher quota", "acquire", "more", "--owner", "job")
	shop.expect(1, `(?s)healthy: +no: .*quota "memory".*refused:  2 denied, 1 memory`, "status")
	metrics, err := exec.Command("curl", "-sS", "--unix-socket", shop.Socket, "http://localhost/metrics").Output()
	must(t, err)
	for _, want := range []string{
		`raftlock_own_tenant_memory_max_bytes{tenant="shop"} 1024`, `raftlock_own_tenant_refusals_total{cause="memory",tenant="shop"} 1`, `raftlock_problem{problem="other"} 1`,
	} {
		if !strings.Contains(string(metrics), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	shop.expect(0, "", "release", large, "--token", strings.TrimSpace(string(token)))
	shop.expect(0, "healthy: +yes", "status")

	must(t, c.Tenants.Set(map[string]string{"shop": "locks: [store/], confirm-first-prefix: store/"}))
	c.servers[0].awaitOutlook(`the sidecar shop/a uses the prefix "shop/"`)
	await(t, "the new link", func() bool {
		s := shop.status()
		return s.HasQuorum && len(s.Conditions) > 0 // the old link has a quorum too, until it is closed
	})
	shop.expect(1, `healthy: +no: tenant shop may not use this sidecar's prefix "shop/"`, "status")
}
