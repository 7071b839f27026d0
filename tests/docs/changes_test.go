package docs

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// hosts.md says how to stop, remove and add hosts, and upgrade.md how to finish an upgrade. This
// test types that, in the order of the pages, in a cluster of three voters and a fourth host.
// Each command must end with status 0, and lead to the result that the page promises.
func TestHostsComeAndGo(t *testing.T) {
	needs.Long(t)
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 3})
	host1, host2, host3, host4 := c.Hosts[0], c.Hosts[1], c.Hosts[2], c.AddHost(t)
	host1.Await(t, "host4 to be ready", func(s raftlock.Status) bool { return roleOf(s, "host4") == "standby" })
	host1.Await(t, "all voters to count", func(s raftlock.Status) bool {
		return s.QuorumSize == 2 && !slices.ContainsFunc(s.Nodes, func(n raftlock.Node) bool { return !n.Alive || n.NotCounted != "" })
	})
	steps := []struct {
		command string
		on      *devagent.Member
		prints  string
		after   func()
	}{
		{"drain", host3, "this agent can be stopped", func() {
			host1.Await(t, "host4 to vote, and not host3", func(s raftlock.Status) bool {
				return roleOf(s, "host4") == "voter" && roleOf(s, "host3") != "voter"
			})
		}},
		{"drain --cancel", host3, "accepts new locks again", func() {
			host1.Await(t, "host3 to be ready again", func(s raftlock.Status) bool { return roleOf(s, "host3") == "standby" })
			host3.Kill()
			host1.Await(t, "host3 to be missing", func(s raftlock.Status) bool {
				return slices.ContainsFunc(s.Nodes, func(n raftlock.Node) bool { return n.Name == "host3" && !n.Alive })
			})
		}},
		{"remove host3", host1, "host3 was removed", func() {}},
		{"voters 5", host1, "start more", func() {
			host2.Await(t, "5 voters to be wanted", func(s raftlock.Status) bool { return s.VotersWanted == 5 })
		}},
		{"transfer-leader", host4, "leads now, instead of", func() {}},
		{"finish-upgrade --yes", host1, "the upgrade is finished", func() {
			host2.Await(t, "the newest version", func(s raftlock.Status) bool { return s.ClusterVersion == s.ClusterVersionPossible })
		}},
	}
	for _, b := range append(runBy(t, "docs/hosts.md", t.Name()), runBy(t, "docs/upgrade.md", t.Name())...) {
		if len(steps) == 0 || strings.TrimSpace(b.text) != "raftlock admin "+steps[0].command {
			t.Fatalf("%s: the test expects other commands: %q", b, b.text)
		}
		s := steps[0]
		steps = steps[1:]
		cmd := exec.Command("bash", "-c", b.text)
		cmd.Env = s.on.Env()
		if out, err := ends(cmd); err != nil || !strings.Contains(string(out), s.prints) {
			t.Fatalf("%s: %v\n%s", b, err, out)
		}
		s.after()
	}
	if len(steps) > 0 {
		t.Errorf("the page does not say: %v", steps)
	}
}

func roleOf(s raftlock.Status, name string) string {
	for _, n := range s.Nodes {
		if n.Name == name {
			return n.Role
		}
	}
	return ""
}
