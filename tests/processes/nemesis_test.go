package processes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// A nemesis is one kind of fault.
type nemesis struct {
	name string
	// strike begins the fault and returns the function that ends it. It returns nil if
	// the fault is not possible now.
	strike func(*underFire) (heal func())
}

var nemeses = []nemesis{
	{"kill an agent", func(f *underFire) func() { return f.kill(f.anyone()) }},
	{"kill the leader", func(f *underFire) func() { return f.kill(f.leader()) }},
	{"stop an agent", func(f *underFire) func() { return f.stop(f.anyone()) }},
	{"stop the leader", func(f *underFire) func() { return f.stop(f.leader()) }},
	{"cut the leader off", func(f *underFire) func() {
		if a := f.leader(); a != nil {
			return f.cut([]int{a.index})
		}
		return nil
	}},
	{"cut the network in pieces", func(f *underFire) func() {
		pieces := make([][]int, 2)
		for i := range f.agents {
			if n := f.random.IntN(len(pieces) + 1); n > 0 {
				pieces[n-1] = append(pieces[n-1], i)
			}
		}
		return f.cut(pieces...)
	}},
	{"nobody hears the leader", func(f *underFire) func() {
		a := f.leader()
		if a == nil {
			return nil
		}
		return f.deafen(f.agents, []*agent{a})
	}},
	{"the leader hears nobody", func(f *underFire) func() {
		a := f.leader()
		if a == nil {
			return nil
		}
		return f.deafen([]*agent{a}, f.agents)
	}},
	{"slow links", func(f *underFire) func() {
		var slow []*agent
		for range 3 {
			if a := f.anyone(); a != nil {
				must(f.t, a.on.run("tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "256kbit", "burst", "3000", "latency", "700ms"))
				slow = append(slow, a)
			}
		}
		return func() {
			for _, a := range slow {
				must(f.t, a.on.run("tc", "qdisc", "del", "dev", "eth0", "root"))
			}
		}
	}},
	{"fill a disk", func(f *underFire) func() {
		a := f.one(f.small)
		if a == nil {
			return nil
		}
		ballast := filepath.Join(a.dir, "data", "ballast")
		must(f.t, fill(ballast))
		return func() { must(f.t, os.Remove(ballast)) } // the agent may have ended because of the full disk
	}},
	{"break a disk", func(f *underFire) func() {
		a := f.one(f.caged)
		if a == nil {
			return nil
		}
		a.cage.broken.Store(true)
		return func() { a.cage.broken.Store(false) } // the agent may have ended because of the failing disk
	}},
	{"set a wall clock", func(f *underFire) func() {
		a := f.one(f.caged)
		if a == nil {
			return nil
		}
		a.cage.shift.Store(f.random.Int64N(int64(96*time.Hour)) - int64(48*time.Hour))
		return func() { a.cage.shift.Store(0) }
	}},
	{"restart an agent in another PID namespace", func(f *underFire) func() {
		a := f.one(slices.DeleteFunc(slices.Clone(f.agents), func(a *agent) bool { return a.cage != nil }))
		if a == nil {
			return nil
		}
		a.Kill()
		a.startAs(spawn{pidNamespace: true})
		return func() {}
	}},
	{"give an agent's address to another", func(f *underFire) func() {
		a := f.anyone()
		if a == nil {
			return nil
		}
		a.Kill()
		guest := a.guest()
		return func() {
			guest.Kill()
			a.start()
		}
	}},
	{"restart everything at once", func(f *underFire) func() {
		if len(f.had) > 0 {
			return nil
		}
		for _, a := range f.agents {
			f.had[a] = true
			a.Kill()
		}
		return func() {
			for _, a := range f.agents {
				a.start()
			}
		}
	}},
	{"restart one after another", func(f *underFire) func() {
		if len(f.had) > 0 {
			return nil
		}
		for _, a := range f.agents {
			f.had[a] = true
			a.leave()
			a.start()
			until(f.t, 2*formTime, a.Name+" answers again", func() error {
				_, err := a.status()
				return err
			})
		}
		return func() {}
	}},
}

// anyone returns a random running agent that no fault has hit yet, or nil if there is none.
func (f *underFire) anyone() *agent { return f.one(f.agents) }

func (f *underFire) one(of []*agent) *agent {
	for _, i := range f.random.Perm(len(of)) {
		if a := of[i]; !f.had[a] && a.up() {
			f.had[a] = true
			return a
		}
	}
	return nil
}

// leader returns the leader, or nil if no agent knows one or a fault has hit it already.
func (f *underFire) leader() *agent {
	for _, a := range f.agents {
		if f.had[a] || !a.up() {
			continue
		}
		if st, err := a.status(); err == nil && st.LeaderName != "" {
			if l := f.agent(st.LeaderName); l != nil && !f.had[l] && l.up() {
				f.had[l] = true
				return l
			}
		}
	}
	return nil
}

func (f *underFire) kill(a *agent) func() {
	if a == nil {
		return nil
	}
	a.Kill()
	return a.start
}

func (f *underFire) stop(a *agent) func() {
	if a == nil {
		return nil
	}
	devagent.Suspend(f.t, a.PID())
	return func() { a.Signal(unix.SIGCONT) }
}

func (f *underFire) cut(groups ...[]int) func() {
	f.net.split(f.t, groups...)
	return func() { f.net.heal(f.t) }
}

// deafen stops packets from the senders to the deaf agents, in this direction only. For
// this, the senders get a wrong hardware address for the deaf agents, which belongs to
// nobody.
func (f *underFire) deafen(deaf, senders []*agent) func() {
	for _, from := range senders {
		var b strings.Builder
		for _, to := range deaf {
			if from != to {
				fmt.Fprintf(&b, "neigh replace %s dev eth0 lladdr 02:00:00:00:ff:00 nud permanent\n", f.net.address(to.index))
			}
		}
		must(f.t, from.on.feed(b.String(), "ip", "-batch", "-"))
	}
	return func() {
		for _, from := range senders {
			must(f.t, from.on.run("ip", "neigh", "flush", "dev", "eth0", "nud", "permanent"))
		}
	}
}

// guest starts another agent at a's address. It has a name and a data directory of its
// own, but writes into a's log.
func (a *agent) guest() *agent {
	name := fmt.Sprintf("guest%d", a.index+1)
	g := &agent{c: a.c, index: a.index, on: a.on}
	var err error
	g.Member, err = a.c.Define(name, a.Flags[slices.Index(a.Flags, "--bind"):]...)
	must(a.c.t, err)
	g.LogFile = a.LogFile
	g.start()
	return g
}

// fill writes into a file until the disk is full.
func fill(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	for size := 1 << 20; size > 0; {
		if _, err := f.Write(make([]byte, size)); errors.Is(err, unix.ENOSPC) {
			size /= 2
		} else if err != nil {
			return err
		}
	}
	return nil
}
