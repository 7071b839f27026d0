package sim

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// slowCell is a fault on slow disks, and the bounds on what it costs.
type slowCell struct {
	fault slowFault
	sync  time.Duration
	// one is true if only one follower's disk is slow.
	one bool
	// voters is 0 if the cell holds for three voters and for five.
	voters int
	// seconds bounds the median time from the fault to the next grant, or with every, the longest.
	seconds float64
	every   bool
	// keeps is true if no run may lose a lock with outageTTL.
	keeps bool
	// sample is true for the cells that run without RAFTLOCK_OUTAGES=all.
	sample bool
}

// slowFault hits a cluster whose disks have turned slow.
type slowFault struct {
	name string // of the subtest
	text string // in README.md
	idle bool   // nothing is written before the fault
	hit  func(c *Cluster, leader *Member)
}

var (
	slowKill     = slowFault{name: "killed", text: "the leader's process is killed", hit: killAgent}
	slowIdleKill = slowFault{name: "idle", text: "it is killed in an idle cluster", hit: killAgent, idle: true}
	slowFreeze   = slowFault{name: "silent", text: "the leader's host falls silent", hit: powerOff}
	slowStop     = slowFault{name: "stopped", text: "the leader's agent is stopped", hit: stopAgent}
	slowDrain    = slowFault{name: "drained", text: "the leader is drained", hit: drainLeader}
	slowRestart  = slowFault{name: "restart", text: "all voters restart", hit: restartVoters}
	slowFounding = slowFault{name: "founded", text: "a new cluster starts"}
)

var slowCells = []slowCell{
	{fault: slowKill, sync: 5 * time.Millisecond, seconds: 0.4, keeps: true},
	{fault: slowKill, sync: 20 * time.Millisecond, seconds: 0.4, keeps: true, sample: true},
	{fault: slowKill, sync: 50 * time.Millisecond, seconds: 1.5, keeps: true},
	{fault: slowKill, sync: 150 * time.Millisecond, seconds: 2.5, keeps: true},
	{fault: slowKill, sync: 400 * time.Millisecond, seconds: 5, keeps: true, sample: true},
	{fault: slowKill, sync: 800 * time.Millisecond, seconds: 9, sample: true},
	{fault: slowKill, sync: 400 * time.Millisecond, one: true, voters: 3, seconds: 5, keeps: true, sample: true},
	{fault: slowKill, sync: 800 * time.Millisecond, one: true, voters: 3, seconds: 9},
	{fault: slowKill, sync: 400 * time.Millisecond, one: true, voters: 5, seconds: 0.4, keeps: true},
	{fault: slowIdleKill, sync: 400 * time.Millisecond, one: true, voters: 5, seconds: 0.4, keeps: true, sample: true},
	{fault: slowIdleKill, sync: 400 * time.Millisecond, seconds: 6, keeps: true},
	{fault: slowFreeze, sync: 400 * time.Millisecond, seconds: 6, keeps: true, sample: true},
	{fault: slowStop, sync: 400 * time.Millisecond, seconds: 6, keeps: true, sample: true},
	{fault: slowDrain, sync: 400 * time.Millisecond, seconds: 6, keeps: true},
	{fault: slowRestart, sync: 400 * time.Millisecond, seconds: 15, every: true, sample: true},
	{fault: slowFounding, sync: 400 * time.Millisecond, seconds: 30, sample: true},
}

// slowLimit is how long a run waits for a grant.
const slowLimit = time.Minute

func restartVoters(c *Cluster, _ *Member) {
	var restarting sync.WaitGroup // each start waits for its own disk
	crashAll(c.Voters)
	for _, m := range c.Voters {
		restarting.Go(m.Host.Restart)
	}
	restarting.Wait()
}

func TestOutagesOnSlowDisks(t *testing.T) {
	needs.Also(t, "outages")
	needs.Long(t)
	for _, cell := range slowCells {
		for _, voters := range []int{3, 5} {
			if (cell.sample || allOutages()) && (cell.voters == 0 || cell.voters == voters) {
				who := map[bool]string{false: "all", true: "one"}[cell.one]
				t.Run(fmt.Sprintf("%s-%v-%s-%d", cell.fault.name, cell.sync, who, voters), func(t *testing.T) { cell.check(t, voters) })
			}
		}
	}
}

func TestReadmeHasTheSlowDisks(t *testing.T) {
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	table := "| a sync takes | fault | next grant |\n| --- | --- | --- |"
	for _, cell := range slowCells {
		if !cell.sample || cell.fault.idle {
			continue
		}
		where := "on all voters"
		if cell.one {
			where = fmt.Sprintf("on one follower of %d voters", cell.voters)
		}
		table += fmt.Sprintf("\n| %d ms %s | %s | %v s |", cell.sync.Milliseconds(), where, cell.fault.text, cell.seconds)
	}
	if !strings.Contains(string(page), "\n\n"+table+"\n\n") {
		t.Errorf("tests/sim/README.md must have this table:\n%s", table)
	}
}

// check compares one cell with its bounds.
func (cell slowCell) check(t *testing.T, voters int) {
	t.Parallel()
	runs := uint64(outageSeeds)
	if allOutages() {
		runs = 20
	}
	var pauses []time.Duration
	first, repeated, lossy := setting(t, "RAFTLOCK_SEED", 1), 0, 0
	for i := range runs {
		synctest.Test(t, func(t *testing.T) {
			c := NewCluster(New(t, first+i), clusterOnRealDisks(voters))
			defer c.Close()
			pause, elections, lost := cell.measure(c)
			pauses = append(pauses, pause.Round(10*time.Millisecond))
			if elections > 1 {
				repeated++
			}
			if lost {
				lossy++
			}
		})
	}
	slices.Sort(pauses)
	median, longest := pauses[len(pauses)/2], slices.Max(pauses)
	t.Logf("%s: median %v, longest %v; of %d runs, %d had a second election, and %d lost the lock", t.Name(), median, longest, runs, repeated, lossy)
	if median.Seconds() > cell.seconds || cell.every && longest.Seconds() > cell.seconds {
		t.Errorf("the pauses are %v, want at most %vs", pauses, cell.seconds)
	}
	if cell.keeps && lossy > 0 {
		t.Errorf("%d runs lost the lock", lossy)
	}
	if cell.sync <= 20*time.Millisecond && repeated > 1 {
		t.Errorf("%d runs had a second election, want at most 1", repeated)
	}
}

// measure returns the time from the fault to the next grant, and whether a lock with outageTTL was lost.
// It does not count the elections of a new or restarted cluster, whose terms jump.
func (cell slowCell) measure(c *Cluster) (pause time.Duration, elections uint64, lost bool) {
	if cell.fault.hit == nil {
		slowDown(c.Voters, cell.sync)
		load := c.lightLoad()
		defer load.stop()
		return load.nextGrant(0), 0, false
	}
	leader, term, held := c.settleAndHold()
	slow := c.Voters
	if cell.one {
		slow = []*Member{c.anyFollower()}
	}
	slowDown(slow, cell.sync)
	var load *lightLoad
	if !cell.fault.idle {
		load = c.lightLoad()
	}
	time.Sleep(8*time.Second + time.Duration(c.W.Rand("fault").Int64N(int64(4*time.Second))))
	if cell.fault.idle {
		load = c.lightLoad()
	}
	defer load.stop()
	began := c.W.Now()
	if c.Leader() == leader {
		cell.fault.hit(c, leader)
	} else {
		c.W.tb.Error("the leader has not stayed until the fault")
	}
	done := c.W.Now() // a leader that hands over grants until then
	load.ask()
	pause = done - began + load.nextGrant(done)
	time.Sleep(began + outageTTL - c.W.Now())
	if l := c.Leader(); l != nil && !cell.every {
		elections = l.node().Term() - term
	}
	return pause, elections, !held.Valid()
}

// Disks that are slow, or stall for a moment, cause no election and cost no lock.
func TestOutageOfNoneOnSlowDisks(t *testing.T) {
	needs.Also(t, "outages")
	needs.Long(t)
	faults := map[string]func(c *Cluster){
		"800ms":  func(c *Cluster) { slowDown(c.Voters, 800*time.Millisecond) },
		"1500ms": func(c *Cluster) { slowDown(c.Voters, 1500*time.Millisecond) },
		"stalls": func(c *Cluster) {
			for range 3 {
				for _, m := range c.Voters {
					m.Host.Disk.Stall(2 * time.Second)
				}
				time.Sleep(7 * time.Second)
			}
		},
	}
	for name, fault := range faults {
		for _, voters := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s-%d", name, voters), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					c := NewCluster(New(t, setting(t, "RAFTLOCK_SEED", 1)), clusterOnRealDisks(voters))
					defer c.Close()
					leader, term, held := c.settleAndHold()
					load := c.lightLoad()
					defer load.stop()
					fault(c)
					time.Sleep(40 * time.Second)
					if asked, granted := load.askedUntil(c.W.Now() - 10*time.Second); granted < asked || !held.Valid() {
						c.Fatal("%d of %d acquires were granted, and the lock is held: %t", granted, asked, held.Valid())
					}
					c.mustStillLead(leader, term)
				})
			})
		}
	}
}

func clusterOnRealDisks(voters int) ClusterConfig {
	cfg := clusterApart(voters, outageTrips[0])
	cfg.RealJournal = true
	return cfg
}

// settleAndHold waits for a new cluster, and takes a lock with outageTTL at its forwarder.
func (c *Cluster) settleAndHold() (leader *Member, term uint64, held *Handle) {
	c.WaitLeader(2 * time.Minute)
	time.Sleep(5 * time.Second)
	leader, term, _ = c.settledLeader()
	return leader, term, c.lock(c.open(c.Forwarders[0], "holder", outageTTL), "held")
}

// lightLoad asks the forwarder for five new locks a second, without waiting for the answers.
type lightLoad struct {
	c       *Cluster
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex // guards acquires
	acquires []timedAcquire
}

type timedAcquire struct{ asked, granted time.Duration } // granted is 0 until then

func (c *Cluster) lightLoad() *lightLoad {
	l := &lightLoad{c: c}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.running.Go(func() {
		for {
			select {
			case <-time.After(200 * time.Millisecond):
				l.ask()
			case <-l.ctx.Done():
				return
			}
		}
	})
	return l
}

func (l *lightLoad) ask() {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.acquires)
	l.acquires = append(l.acquires, timedAcquire{asked: l.c.W.Now()})
	l.running.Go(func() {
		ask := &command.PlainAcquire{Owner: "o", Lock: fmt.Sprint("load-", n), TtlNanos: uint64(time.Hour), Identity: "u"}
		if r, err := l.c.Forwarders[0].local().Plain().Acquire(l.ctx, ask, nil, 0); err == nil && r.Code == command.Code_CODE_OK {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.acquires[n].granted = l.c.W.Now()
		}
	})
}

// nextGrant returns the time from since to the first grant that was asked for after it, or slowLimit.
func (l *lightLoad) nextGrant(since time.Duration) time.Duration {
	first := slowLimit
	for first == slowLimit && l.c.W.Now() < since+slowLimit {
		time.Sleep(100 * time.Millisecond)
		l.mu.Lock()
		for _, a := range l.acquires {
			if a.asked >= since && a.granted > 0 {
				first = min(first, a.granted-since)
			}
		}
		l.mu.Unlock()
	}
	return first
}

// askedUntil counts the acquires that were asked for until a time, and those of them that are granted.
func (l *lightLoad) askedUntil(until time.Duration) (asked, granted int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.acquires {
		if a.asked <= until {
			asked++
			if a.granted > 0 {
				granted++
			}
		}
	}
	return asked, granted
}

func (l *lightLoad) stop() {
	l.cancel()
	l.running.Wait()
}
