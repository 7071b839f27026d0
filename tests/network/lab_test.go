//go:build linux

package network

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var bin string

func TestMain(m *testing.M) {
	// The tests mostly wait, so more can run at once than there are CPUs. All at once would starve their
	// agents on a busy machine. The command line overrides this.
	_ = flag.Set("test.parallel", "10")
	needs.OnlyPackage(m, "agents")
	os.Exit(devagent.Main(m, "../..", &bin))
}

// A lab is the subnet 10.77.0.0/24 with its hosts and their agents.
type lab struct {
	t      *testing.T
	agents *devagent.Cluster
	// hub has the bridge to which all hosts are connected.
	hub *host
}

// A host has its own interfaces, firewall and resolver settings.
type host struct {
	lab     *lab
	name    string
	address string // at which the other hosts reach it
	pid     string // of the process that keeps its namespaces alive
	agent   *devagent.Member
}

// newLab makes a lab without hosts, and marks the test as parallel.
func newLab(t *testing.T) *lab {
	t.Helper()
	needs.Programs(t, "ip", "nft", "nsenter", "mount", "curl")
	if !needs.Root(t, "agents in network namespaces") {
		needs.LeaveOut(t, "root")
	}
	t.Parallel()
	l := &lab{t: t, agents: devagent.StartCluster(t, devagent.Config{Bin: bin, Tenants: devagent.Shop()})}
	l.hub = l.unconnectedHost("hub")
	l.hub.sh("ip link add lan up type bridge")
	return l
}

func address(n int) string { return "10.77.0." + strconv.Itoa(n) }

// host adds the host with the name hostN, whose eth0 has the address 10.77.0.N.
func (l *lab) host(n int) *host {
	h := l.unconnectedHost("host" + strconv.Itoa(n))
	h.address = address(n)
	l.hub.sh("ip link add %s up master lan type veth peer name eth0 netns %s", h.name, h.pid)
	h.sh("ip address add %s/24 dev eth0; ip link set eth0 up", h.address)
	return h
}

func (l *lab) unconnectedHost(name string) *host {
	cmd := exec.Command("sleep", "infinity")
	// With Unshareflags, Go also makes the mounts private.
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	h := &host{lab: l, name: name, pid: strconv.Itoa(devagent.Run(l.t, cmd).PID())}
	h.sh("ip link set lo up")
	return h
}

// launcher returns the words that run a command on this host.
func (h *host) launcher() []string { return []string{"nsenter", "--target", h.pid, "--net", "--mount"} }

// run runs a command on this host, without the user's RAFTLOCK_ variables, and returns its output.
func (h *host) run(words ...string) (string, error) {
	words = append(h.launcher(), words...)
	cmd := exec.CommandContext(h.lab.t.Context(), words[0], words[1:]...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// sh runs shell commands on this host, all of which must succeed.
func (h *host) sh(format string, args ...any) {
	h.lab.t.Helper()
	script := fmt.Sprintf(format, args...)
	if out, err := h.run("sh", "-ec", script); err != nil {
		h.lab.t.Fatalf("%s on %s: %v\n%s", script, h.name, err, out)
	}
}

// unplug makes the lab drop all packets from and to this host, until plug is called.
func (h *host) unplug() { h.lab.hub.sh("ip link set %s nomaster", h.name) }

func (h *host) plug() { h.lab.hub.sh("ip link set %s master lan", h.name) }

// install gives the host an agent that has the lab's key and binds to the host's address. flags can override both.
func (h *host) install(flags ...string) {
	var err error
	h.agent, err = h.lab.agents.Define(h.name, slices.Concat([]string{"--join-only=false", "--bind", h.address, "--key-file", h.lab.agents.KeyFile()}, flags)...)
	must(h.lab.t, err)
	h.agent.Launcher = h.launcher()
}

// start installs an agent and starts it. It returns when the agent answers.
func (h *host) start(flags ...string) {
	h.lab.t.Helper()
	h.install(flags...)
	must(h.lab.t, h.agent.Start(h.lab.t.Context()))
}

// raftlock runs the CLI against this host's agent.
func (h *host) raftlock(args ...string) (string, error) {
	env := []string{"env", "RAFTLOCK_SOCKET=" + h.agent.Socket, "RAFTLOCK_ADMIN_SOCKET=" + h.agent.AdminSocket}
	return h.run(slices.Concat(env, []string{filepath.Join(bin, "raftlock")}, args)...)
}

var must = devagent.Must
