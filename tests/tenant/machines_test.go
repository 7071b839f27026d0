package tenant

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Two of three voters say that they share a machine. Its name is as long
// as allowed, and has characters that mean something in some output.
func TestOnlyOperatorsSeeACriticalMachine(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "curl")
	t.Parallel()
	c := startClusterOf(t, bin, 3, map[string]string{"shop": ""})
	leader, follower, third := c.servers[0], c.servers[1], c.servers[2]
	stem, zone := strings.Repeat("m", 248), strings.Repeat("z", 100)
	machine := stem + `"%s\x`
	for _, a := range []*agent{leader, follower} {
		a.Flags = append(a.Flags, "--machine", machine, "--zone", zone)
		a.Restart(t)
		c.AwaitReady(t)
	}
	shop := c.sidecar("shop", "web")

	// shows waits until a command succeeds and prints the texts. The metrics need a known leader.
	shows := func(command func() *exec.Cmd, texts ...string) (out string) {
		t.Helper()
		await(t, strings.Join(texts, " and "), func() bool {
			if leader.status().LeaderName != leader.Name {
				_ = leader.Command("raftlock", "admin", "transfer-leader", leader.Name).Run() // repeated if it fails
			}
			printed, err := command().Output()
			out = string(printed)
			return err == nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
		})
		return out
	}
	status := func(a *agent, flags ...string) func() *exec.Cmd {
		return func() *exec.Cmd { return a.Command("raftlock", append([]string{"status"}, flags...)...) }
	}
	metrics := func(a *agent) func() *exec.Cmd {
		return func() *exec.Cmd {
			return exec.Command("curl", "-sS", "--unix-socket", a.Socket, "http://localhost/metrics")
		}
	}
	warning, quoted := "the cluster stops if machine "+machine+" fails, because it has 2 of the 3 voters", `"`+stem+`\"%s\\x"`
	t.Log(shows(status(follower), "healthy:  yes", "1 more may fail, but not machine "+machine, "warning:  "+warning))
	shows(status(follower, "--json"), `"critical_machines"`, `"warnings"`, `"machine": `+quoted)
	shows(status(third), "healthy:  yes")
	shows(metrics(leader), "raftlock_machine_critical{machine="+quoted+"} 1", `raftlock_zone_critical{zone="`+zone+`"} 1`)
	if out := shows(status(shop, "--json"), `"shop"`) + shows(metrics(shop), "raftlock_serving 1"); strings.Contains(out, stem) {
		t.Errorf("the tenant learns the machine's name:\n%s", out)
	}

	follower.Kill()
	shows(status(leader, "--want", "alive"), "0 more may fail\n", "docs/hosts.md#remove-a-dead-host", "docs/dead-node.md")

	follower.Flags = append(follower.Flags, "--machine", "another")
	follower.Restart(t)
	shows(status(follower), "1 more may fail\n", "another")
	shows(metrics(leader), "raftlock_machine_critical{machine="+quoted+"} 0")

	follower.Kill()
	third.Kill()
	await(t, "the steps for a lost quorum", func() bool {
		out, _ := status(leader)().Output() // it exits with 1
		return strings.Contains(string(out), "docs/alerts.md#raftlocknoleader, or docs/dead-node.md")
	})
}
