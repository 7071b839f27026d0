package tenant

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// hasProblem reports whether the agent's gauge for a problem is 1.
func (a *agent) hasProblem(problem string) bool {
	metrics, err := exec.Command("curl", "-sS", "--unix-socket", a.Socket, "http://localhost/metrics").Output()
	must(a.t, err)
	return strings.Contains(string(metrics), `raftlock_problem{problem="`+problem+`"} 1`)
}

func TestFilesThatCannotBeLoadedReachStatusAndGauges(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "curl")
	c := startCluster(t, 1, map[string]string{"shop": "", "bank": ""})
	server, next := c.servers[0], t.TempDir()
	_, err := devagent.NewTenants(next)
	must(t, err)
	c.sidecar("shop", "web").lock("report", longTTL)
	install := func(name string) { must(t, os.Rename(filepath.Join(next, name), filepath.Join(c.Dir, name))) }

	must(t, c.Tenants.Set(map[string]string{"shop": "lock: [shop/]"}))
	install("tenants.crt")
	await(t, "both gauges", func() bool { return server.hasProblem("tenants_file") && server.hasProblem("tenants_certificate") })
	server.expect(1, `(?s)degraded: tenants: host1: .*unknown key "lock".*could not start again.*does not match`, "status")
	server.expect(0, "", "status", "--want", "serving")

	must(t, c.Tenants.Set(map[string]string{"shop": ""}))
	install("tenants.key")
	await(t, "the repair", func() bool { return !server.hasProblem("tenants_file") && !server.hasProblem("tenants_certificate") })
	server.expect(0, "(?s)healthy:  yes.*sidecars of shop lack the pin", "status")
	if !server.hasProblem("tenants_pins") {
		t.Error("no gauge says that a sidecar lacks the new pin")
	}
}
