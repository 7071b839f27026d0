package processes

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// A network connects agents that each have a network namespace. Each agent has a pair of
// virtual network devices, one in its namespace and one that is a port of a bridge.
// Agents whose ports are on the same bridge can reach each other. When they are moved to
// different bridges, packets between them are dropped without an error, also those of
// open connections.
type network struct {
	name  string
	ports []string
	made  int // how many bridges there are
}

// newNetwork makes n network namespaces.
func newNetwork(t testing.TB, name string, n int) (*network, []namespace) {
	t.Helper()
	w := &network{name: name}
	must(t, w.ensure(1))
	var namespaces []namespace
	for i := range n {
		keeper := exec.Command("sleep", "infinity")
		keeper.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWNET}
		h := namespace(fmt.Sprint(devagent.Run(t, keeper).PID()))
		port := fmt.Sprintf("%sp%d", name, i)
		must(t, home.run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", string(h)))
		must(t, home.run("ip", "link", "set", port, "up", "master", w.bridge(0)))
		must(t, h.feed("link set lo up\naddr add "+w.address(i)+"/24 dev eth0\nlink set eth0 up\n", "ip", "-batch", "-"))
		w.ports = append(w.ports, port)
		namespaces = append(namespaces, h)
	}
	return w, namespaces
}

// A namespace is a network namespace, named by the id of a process in it.
type namespace string

// home is the run's own network namespace.
const home namespace = ""

// command returns a command that runs in the namespace. nsenter replaces itself with the program.
func (n namespace) command(words ...string) *exec.Cmd {
	if n != home {
		words = append([]string{"nsenter", "--net", "--target", string(n)}, words...)
	}
	return exec.Command(words[0], words[1:]...)
}

func (n namespace) run(words ...string) error { return n.feed("", words...) }

// feed runs a command with text as its input, and waits for its end.
func (n namespace) feed(text string, words ...string) error {
	cmd := n.command(words...)
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}

// socket opens a socket in the namespace.
func (n namespace) socket(domain, kind, protocol int) (fd int, err error) {
	file, err := os.Open("/proc/" + cmp.Or(string(n), "thread-self") + "/ns/net")
	if err != nil {
		return 0, err
	}
	defer file.Close()
	var opening sync.WaitGroup
	opening.Go(func() {
		runtime.LockOSThread() // for good, so that no other goroutine runs in the namespace
		if err = unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err == nil {
			fd, err = unix.Socket(domain, kind, protocol)
		}
	})
	opening.Wait()
	return fd, err
}

func (w *network) address(i int) string { return fmt.Sprintf("10.77.0.%d", i+1) }

func (w *network) bridge(i int) string { return fmt.Sprintf("%sb%d", w.name, i) }

// ensure makes sure that there are at least n bridges.
func (w *network) ensure(n int) error {
	for ; w.made < n; w.made++ {
		b := w.bridge(w.made)
		if err := home.run("ip", "link", "add", b, "type", "bridge"); err != nil {
			return err
		}
		if err := home.run("ip", "link", "set", b, "up"); err != nil {
			return err
		}
	}
	return nil
}

// split cuts the network: the agents of each group get a bridge of their own, and those
// in no group stay on the first bridge. When split returns, the cut has taken effect.
func (w *network) split(t testing.TB, groups ...[]int) {
	t.Helper()
	must(t, w.ensure(len(groups)+1))
	var b strings.Builder
	for g, group := range groups {
		for _, i := range group {
			fmt.Fprintf(&b, "link set %s master %s\n", w.ports[i], w.bridge(g+1))
		}
	}
	must(t, home.feed(b.String(), "ip", "-batch", "-"))
}

// heal ends all cuts: it puts all agents on the first bridge again.
func (w *network) heal(t testing.TB) {
	t.Helper()
	var b strings.Builder
	for _, port := range w.ports {
		fmt.Fprintf(&b, "link set %s master %s\n", port, w.bridge(0))
	}
	must(t, home.feed(b.String(), "ip", "-batch", "-"))
}
