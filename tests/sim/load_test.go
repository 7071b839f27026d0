package sim

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A loadCell is a cluster's condition, what its busy hosts ask for, and what must come of it.
type loadCell struct {
	name   string
	sample bool // it also runs without RAFTLOCK_LOADS=all

	// These begin after each host has had a fast answer.
	disk     time.Duration // how long a voter's write takes
	majority time.Duration // the round trip from the leader to the other voters
	link     time.Duration // the round trip from the other hosts to the voters
	jitter   time.Duration // how much longer each way of that round trip can take
	commands int           // how many the leader can apply in a second; 0: any number

	// The busy hosts share the rate and the batch.
	hosts    int           // 0: one
	sessions int           // on each busy host; 0: plain requests
	rate     int           // callers a second who give up after timeout
	timeout  time.Duration // 0: a second
	batch    int           // callers without a timeout, who each wait for their answer
	hasty    bool          // a neighbour's two calls a second give up after 100 ms
	settle   time.Duration // the time before measuring; 0: four seconds

	// goodput is the lowest share of the capacity that is granted in time, or of the rate if commands is 0.
	goodput float64
	// The longest time for nine of ten acquires of a quiet session: on another host, and on a busy one. 0: a second.
	elsewhere, beside time.Duration
}

func loadCells() []loadCell {
	const ms, s = time.Millisecond, time.Second
	return []loadCell{
		// Below the capacity.
		{name: "fast disks", sessions: 1, rate: 200, hasty: true, settle: s, goodput: 1, elsewhere: 50 * ms, beside: 50 * ms},
		{name: "slow disks", sample: true, disk: 250 * ms, sessions: 1, rate: 200, goodput: 0.99},
		{name: "slow disks, plain", disk: 250 * ms, rate: 200, goodput: 0.99},
		{name: "slow disks, hasty neighbour", disk: 150 * ms, sessions: 1, rate: 300, timeout: 2 * s, hasty: true, goodput: 0.99},
		{name: "slow disks, eight hosts", disk: 250 * ms, hosts: 8, sessions: 1, rate: 400, goodput: 0.99},
		{name: "slow disks, nearly half the capacity", commands: 740, disk: 250 * ms, sessions: 4, rate: 150, timeout: 3 * s, settle: 10 * s, goodput: 0.4},
		{name: "distant majority", majority: 250 * ms, sessions: 1, rate: 300, timeout: 500 * ms, goodput: 0.99},
		{name: "distant majority, plain, hasty neighbour", majority: 250 * ms, rate: 200, hasty: true, goodput: 0.99},
		{name: "distant leader", link: 400 * ms, sessions: 1, rate: 200, settle: 8 * s, goodput: 0.99},
		{name: "jitter", link: 20 * ms, jitter: 340 * ms, sessions: 1, rate: 200, timeout: 2 * s, settle: 8 * s, goodput: 0.99},

		// One host asks for more.
		{name: "twice the capacity", commands: 600, sessions: 8, rate: 600, goodput: 0.8},
		{name: "twice the capacity, plain", commands: 600, rate: 600, goodput: 0.8},
		{name: "twice the capacity, 300 sessions", commands: 300, sessions: 300, rate: 300, goodput: 0.8, beside: 2 * s},
		{name: "twice the capacity, long timeouts", commands: 300, sessions: 8, rate: 300, timeout: 3 * s, settle: 8 * s, goodput: 0.8},
		{name: "twice the capacity, slow disks", commands: 600, disk: 100 * ms, sessions: 8, rate: 600, goodput: 0.35},
		{name: "twice the capacity, distant majority", commands: 600, majority: 100 * ms, sessions: 8, rate: 600, goodput: 0.5},
		{name: "twice the capacity, very slow leader", commands: 100, sessions: 8, rate: 100, settle: 10 * s, goodput: 0.8},
		{name: "ten times the capacity", commands: 300, sessions: 8, rate: 1500, goodput: 0.8},
		{name: "batch", sample: true, commands: 400, sessions: 4, batch: 1000, goodput: 0.85},
		{name: "batch, slow disks", commands: 600, disk: 250 * ms, sessions: 4, batch: 1000, settle: 8 * s, goodput: 0.35, beside: 2 * s},
		{name: "batch, plain", commands: 600, batch: 1000, goodput: 0.85},
		{name: "batch and timeouts", commands: 600, sessions: 8, batch: 1000, rate: 300, goodput: 0.8},

		// Eight hosts ask for more.
		{name: "eight hosts, batch", commands: 800, hosts: 8, sessions: 2, batch: 1600, settle: 10 * s, goodput: 0.85},
		{name: "eight hosts, batch, plain", commands: 800, hosts: 8, batch: 800, settle: 10 * s, goodput: 0.85},
		{name: "eight hosts, twice the capacity", commands: 800, hosts: 8, sessions: 2, rate: 800, settle: 10 * s, goodput: 0.8},
	}
}

// TestLoads checks what docs/limits.md says about overload.
func TestLoads(t *testing.T) {
	needs.Also(t, "simulation")
	needs.Long(t)
	for _, x := range loadCells() {
		if !x.sample && os.Getenv("RAFTLOCK_LOADS") != "all" {
			continue
		}
		t.Run(x.name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				goodput, elsewhere, beside := x.run(c)
				t.Logf("goodput %.2f; a quiet session takes %v on another host, and %v on a busy one", goodput, elsewhere, beside)
				elsewhereMax, besideMax := cmp.Or(x.elsewhere, time.Second), cmp.Or(x.beside, time.Second)
				if goodput < x.goodput || elsewhere > elsewhereMax || beside > besideMax {
					t.Errorf("want at least %.2f, and at most %v and %v", x.goodput, elsewhereMax, besideMax)
				}
			}, asShipped(3), func(cfg *ClusterConfig) {
				cfg.Forwarders, cfg.CheckEvery, cfg.RealJournal = 1+max(x.hosts, 1), 16, true
			})
		})
	}
}

const loadMeasuredFor = 4 * time.Second

// run measures the cell, and fails if a holder on any host loses its lock.
func (x loadCell) run(c *Cluster) (goodput float64, elsewhere, beside time.Duration) {
	leader, _, _ := c.settledLeader()
	var kept []*Handle
	for _, m := range c.Forwarders {
		kept = append(kept, c.lock(c.open(m, "holder-"+m.name, 5*time.Second), "kept/"+m.name))
	}
	call := x.callers(c)
	quietHost, quietNeighbour := c.sessionCallers(c.Forwarders[0], 1), c.sessionCallers(c.Forwarders[1], 1)
	possible := float64(x.rate)
	if x.commands > 0 {
		leader.SetCapacity(x.commands)
		possible = call.sustained()
	}
	x.slowDown(c)

	settle := cmp.Or(x.settle, 4*time.Second)
	load, cancel := context.WithTimeout(context.Background(), settle+loadMeasuredFor)
	defer cancel()
	granted := &grants{from: time.Now().Add(settle), byStart: x.commands == 0}
	if x.commands > 0 { // they use the capacity too
		quietHost, quietNeighbour = granted.count(quietHost), granted.count(quietNeighbour)
	}
	var others sync.WaitGroup
	if x.hasty {
		others.Go(func() {
			Offer(load, 2, func(n int) { call.within(100*time.Millisecond, fmt.Sprint("hasty/", n), n) })
		})
	}
	others.Go(func() { elsewhere = quietHost.p90(load, settle, "elsewhere/") })
	others.Go(func() { beside = quietNeighbour.p90(load, settle, "beside/") })
	x.offer(load, granted.count(call))
	others.Wait()

	leader.SetCapacity(0)
	if c.Leader() != leader || slices.ContainsFunc(kept, func(h *Handle) bool { return !h.Valid() }) {
		c.Fatal("the leader has changed, or a holder has lost its lock")
	}
	return float64(granted.n.Load()) / loadMeasuredFor.Seconds() / possible, elsewhere, beside
}

// sustained is like capacity, but includes the time for the last callers' releases.
func (call caller) sustained() float64 {
	began := time.Now()
	granted := float64(call.capacity()) * time.Since(began).Seconds()
	call(context.Background(), "after the releases", 0)
	return granted / time.Since(began).Seconds()
}

// callers returns a caller that spreads its calls over the busy hosts.
func (x loadCell) callers(c *Cluster) caller {
	var hosts []caller
	for _, m := range c.Forwarders[1:] {
		call := c.plainCallers(m)
		if x.sessions > 0 {
			call = c.sessionCallers(m, x.sessions)
		}
		call(context.Background(), "fast/"+m.name, 0)
		hosts = append(hosts, call)
	}
	return func(ctx context.Context, lock string, n int) bool {
		return hosts[n%len(hosts)](ctx, lock, n/len(hosts))
	}
}

func (x loadCell) slowDown(c *Cluster) {
	for _, m := range c.Voters {
		m.Host.Disk.SetDelay(x.disk)
	}
	near, trip := c.Voters, x.link
	if x.majority > 0 {
		near, trip = append([]*Member{c.Leader()}, c.Forwarders...), x.majority
	}
	if trip > 0 {
		var region []*Host
		for _, m := range near {
			region = append(region, m.Host)
		}
		c.W.Net.SetRegion(region...)
		c.W.Net.SetDelay(trip/2, trip/2+time.Millisecond+x.jitter)
	}
}

// offer runs the busy hosts' callers until load ends.
func (x loadCell) offer(load context.Context, call caller) {
	var batch sync.WaitGroup
	for worker := range x.batch {
		batch.Go(func() {
			for n := 0; load.Err() == nil; n++ {
				call(load, fmt.Sprint("batched/", n*x.batch+worker), worker)
			}
		})
	}
	Offer(load, x.rate, func(n int) { call.within(cmp.Or(x.timeout, time.Second), fmt.Sprint("offered/", n), n) })
	batch.Wait()
}

// grants counts the successful calls that end in the measured time or, with byStart, that begin in it.
type grants struct {
	from    time.Time
	byStart bool
	n       atomic.Int64
}

func (g *grants) count(call caller) caller {
	return func(ctx context.Context, lock string, n int) bool {
		at := time.Since(g.from)
		granted := call(ctx, lock, n)
		if !g.byStart {
			at = time.Since(g.from)
		}
		if granted && at >= 0 && at < loadMeasuredFor {
			g.n.Add(1)
		}
		return granted
	}
}

// p90 asks for five free locks a second from settle until load ends, and returns the time in which it got nine of ten.
func (call caller) p90(load context.Context, settle time.Duration, prefix string) time.Duration {
	time.Sleep(settle)
	var mu sync.Mutex
	var took []time.Duration
	Offer(load, 5, func(n int) {
		began := time.Now()
		call.within(20*time.Second, fmt.Sprint(prefix, n), n)
		mu.Lock()
		defer mu.Unlock()
		took = append(took, time.Since(began))
	})
	slices.Sort(took)
	return took[(len(took)*9-1)/10].Round(time.Millisecond)
}
