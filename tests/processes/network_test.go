package processes

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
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

// newNetwork makes n network namespaces, and a thread in each.
func newNetwork(t testing.TB, name string, n int) (*network, []*thread) {
	t.Helper()
	w := &network{name: name}
	must(t, w.ensure(1))
	var threads []*thread
	for i := range n {
		h := newThread()
		t.Cleanup(h.end)
		var err error
		h.do(func() { err = unix.Unshare(unix.CLONE_NEWNET) })
		must(t, err)
		port := fmt.Sprintf("%sp%d", name, i)
		must(t, home.run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", fmt.Sprint(h.tid)))
		must(t, home.run("ip", "link", "set", port, "up", "master", w.bridge(0)))
		must(t, h.run("ip", "link", "set", "lo", "up"))
		must(t, h.run("ip", "addr", "add", w.address(i)+"/24", "dev", "eth0"))
		must(t, h.run("ip", "link", "set", "eth0", "up"))
		w.ports = append(w.ports, port)
		threads = append(threads, h)
	}
	return w, threads
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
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
