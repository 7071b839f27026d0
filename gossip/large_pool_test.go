package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	// The first agents of a fleet are its voters and standbys, and the very first one leads.
	fleetServers = 7
	fleetZones   = 3

	// mostWithin is how soon 99% of all entries in the views must be right. Gossip itself achieves that.
	mostWithin = time.Minute
	// allWithin is how soon the last entry must be right. An agent that has missed a departure learns of it only
	// when it probes that member. Among 250, this can take two rounds of 250 s, and the suspicion another minute.
	allWithin = 10 * time.Minute
	// staysRight is how long the views must then stay right, because late news can revive a stopped agent.
	staysRight = 30 * time.Second
)

// A fleet runs whole pools, with Serf and the default timing, on virtual time.
type fleet struct {
	t       *testing.T
	network memoryNetwork
	// living has the agents that run, by incarnation.
	living  map[uint64]*fleetAgent
	started int
	work    sync.WaitGroup
}

type fleetAgent struct {
	*Pool
	stop func()
}

func withFleet(t *testing.T, do func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{t: t, network: memoryNetwork{ports: make(map[string]*memoryPort)}, living: make(map[uint64]*fleetAgent)}
		defer func() {
			f.network.connect(func(int, int) bool { return false }) // so that nobody handles all those leaves
			for _, a := range f.living {
				a.stop()
			}
			f.work.Wait()
			time.Sleep(soon) // for memberlist's last probes
		}()
		do(f)
	})
}

// oneKey leaves as much room in a packet as the real Guard does, but encrypts nothing.
type oneKey struct{ noGuard }

func (oneKey) Sealed() int    { return 250 }
func (oneKey) Keys() []string { return []string{"0a0b0c0d"} }

// start starts an agent on a new host. The hosts go to the zones in turn.
func (f *fleet) start(ip string, join []string) *fleetAgent {
	n := f.started
	f.started++
	c := DefaultConfig()
	c.Name, c.Incarnation = fmt.Sprintf("worker-eu-west-%05d", n), rand.Uint64()
	c.Bind, c.PeerAddress, c.Join = ip, ip+":7950", join
	c.Forwarder, c.Guard, c.Log = n >= fleetServers, oneKey{}, slog.New(slog.DiscardHandler)
	if n == 0 {
		c.Leader = func() (Leader, <-chan struct{}) { return LeaderHere, nil }
	}
	p, err := New(c)
	if err != nil {
		f.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(f.t.Context())
	p.tune = func(c *serf.Config) {
		_ = c.MemberlistConfig.Transport.Shutdown() // the real sockets
		c.MemberlistConfig.Transport = f.network.open(ctx, p, n%fleetZones)
	}
	f.work.Go(func() {
		if err := p.Run(ctx); err != nil {
			f.t.Errorf("%s did not start: %v", c.Name, err)
		}
	})
	// Like a real agent, it publishes a second time when it has found its cluster.
	id := fmt.Sprintf("%032x", n)
	p.Publish(id, "", false)
	time.AfterFunc(time.Second, func() { p.Publish(id, "0123456789abcdef0123456789abcdef", false) })
	f.living[c.Incarnation] = &fleetAgent{p, stop}
	return f.living[c.Incarnation]
}

// wrongEntries counts, in all views together, the living agents that are absent, dead or without their cluster,
// and the stopped agents that are alive.
func (f *fleet) wrongEntries() (missing, stale int) {
	synctest.Wait()
	for _, a := range f.living {
		missing += len(f.living)
		for _, m := range a.Members() {
			switch {
			case !m.Alive:
			case f.living[m.Incarnation] == nil:
				stale++
			case m.ClusterID != "":
				missing--
			}
		}
	}
	return missing, stale
}

// converges waits until every view is right and stays so, and logs how long that took after the event.
func (f *fleet) converges(event string) {
	f.t.Helper()
	entries := len(f.living) * len(f.living)
	var most, allLiving, all time.Duration
	for waited := time.Second; waited < all+staysRight; waited += time.Second {
		time.Sleep(time.Second)
		missing, stale := f.wrongEntries()
		if missing+stale > entries/100 {
			most = waited
		}
		if missing > 0 {
			allLiving = waited
		}
		if missing+stale > 0 {
			all = waited
		}
		if most >= mostWithin || all >= allWithin {
			f.t.Fatalf("%v after %s, %d of %d entries are missing and %d are stale, want at most 1%% wrong after %v, and none after %v",
				waited, event, missing, entries, stale, mostWithin, allWithin)
		}
	}
	f.t.Logf("after %s: 99%% of the entries are right within %v, all living agents are known within %v, and all is right within %v",
		event, most+time.Second, allLiving+time.Second, all+time.Second)
}

func newIPs(n int) (ips []string) {
	for range n {
		ips = append(ips, newIP())
	}
	return ips
}

// DESIGN.md in this directory has this test's figures for RAFTLOCK_AGENTS=250.
// That size needs 90 s of CPU time.
func TestLargePoolConverges(t *testing.T) {
	needs.Only(t, "gossip")
	needs.Long(t)
	text := cmp.Or(os.Getenv("RAFTLOCK_AGENTS"), "250")
	size, err := strconv.Atoi(text)
	if err != nil || size < 2*fleetServers {
		t.Fatalf("RAFTLOCK_AGENTS is %q, want a number of at least %d", text, 2*fleetServers)
	}
	withFleet(t, func(f *fleet) {
		ips := newIPs(size)
		seeds := ips[:fleetZones]
		var agents []*fleetAgent
		for _, ip := range ips {
			time.Sleep(10 * time.Second / time.Duration(size))
			agents = append(agents, f.start(ip, seeds))
		}
		f.converges("a cold start within 10 s")

		f.network.connect(func(from, to int) bool { return (from == 0) == (to == 0) })
		time.Sleep(2 * time.Minute)
		if missing, _ := f.wrongEntries(); missing < size*size/10 {
			f.t.Fatalf("the cut has removed only %d of %d entries, want at least a tenth", missing, size*size)
		}
		f.network.connect(nil)
		f.converges("a zone was cut off for 2 minutes")

		replaced := agents[size/2:]
		for _, a := range replaced {
			time.Sleep(time.Minute / time.Duration(len(replaced)))
			a.stop()
			delete(f.living, a.cfg.Incarnation)
			f.start(newIP(), seeds)
		}
		f.converges("half of the agents were replaced within a minute")
	})
}

// DESIGN.md in this directory has these figures.
func TestPacketsOfJoinLists(t *testing.T) {
	needs.Only(t, "gossip")
	needs.Long(t)
	const size = 30
	for _, row := range []struct {
		name        string
		join        func(ips []string, own int) []string
		least, most int
	}{
		{"the same three hosts", func(ips []string, _ int) []string { return ips[:3] }, 55, 75},
		{"all hosts", func(ips []string, _ int) []string { return ips }, 100, 135},
		{"all hosts but its own", func(ips []string, own int) []string { return slices.Concat(ips[:own], ips[own+1:]) }, 1600, 2000},
	} {
		t.Run(row.name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				ips := newIPs(size)
				for i, ip := range ips {
					f.start(ip, row.join(ips, i))
				}
				f.converges("a cold start")
				time.Sleep(30 * time.Second) // until all news has been sent
				rate := f.network.packetsDuring(20*time.Second) / 20
				f.t.Logf("%d idle agents send %d packets a second", size, rate)
				if rate < row.least || rate > row.most {
					f.t.Errorf("got %d packets a second, want %d to %d", rate, row.least, row.most)
				}
			})
		})
	}
}
