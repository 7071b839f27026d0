package sim

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	outageSeeds = 5
	// outageTTL is the TTL of the locks that the healthy hosts must keep.
	outageTTL = 10 * time.Second
	// outageSafe is the pause below which no run may lose such a lock. Most runs must not, whatever the pause.
	outageSafe = 6 * time.Second
	// overloadDelay is how long an overloaded host waits for a CPU.
	overloadDelay = 600 * time.Millisecond
)

// outageTrips are the table's columns: the round trip between any two hosts.
var outageTrips = [...]time.Duration{time.Millisecond, 30 * time.Millisecond, 150 * time.Millisecond, 300 * time.Millisecond}

// outageRow is a fault, and the bounds on the medians of what it costs.
type outageRow struct {
	name string // of the subtest
	text string // in docs/outages.md
	// seconds are about 1.5 times the measured pauses plus 0.2, because seeds do not replay exactly. They
	// are lower where that would hide the loss of a mechanism, or of a lock.
	seconds   [len(outageTrips)]float64
	elections [len(outageTrips)]uint64
	// victim chooses the host that the fault hits. If it is nil, all hosts stay healthy.
	victim func(*Cluster) *Member
	fault  func(c *Cluster, victim *Member)
	// overloaded gives one follower overloadDelay beforehand. That leaves a healthy majority only of five voters.
	overloaded bool
}

var oneElection = [...]uint64{1, 1, 1, 1}

var outageRows = []outageRow{
	{
		name: "follower", text: "a follower's host is lost",
		seconds: [...]float64{0.3, 0.4, 1.2, 2.3},
		victim:  (*Cluster).anyFollower, fault: powerOff,
	},
	{
		name: "stopped", text: "the leader's agent is stopped",
		seconds: [...]float64{0.3, 0.8, 3.0, 5.5}, elections: oneElection,
		victim: (*Cluster).Leader, fault: stopAgent,
	},
	{
		name: "drained", text: "the leader is drained",
		seconds: [...]float64{0.3, 0.8, 3.0, 5.5}, elections: oneElection,
		victim: (*Cluster).Leader, fault: drainLeader,
	},
	{
		name: "killed", text: "the leader's process is killed",
		seconds: [...]float64{0.3, 1.0, 3.3, 6.4}, elections: oneElection,
		victim: (*Cluster).Leader, fault: killAgent,
	},
	{
		name: "overloaded", text: "it is killed while another of five voters is overloaded",
		seconds: [...]float64{1.0, 1.4, 3.8, 6.9}, elections: oneElection,
		victim: (*Cluster).Leader, fault: killAgent, overloaded: true,
	},
	{
		name: "silent", text: "the leader's host falls silent",
		seconds: [...]float64{1.4, 2.3, 4.3, 7.0}, elections: oneElection,
		victim: (*Cluster).Leader, fault: powerOff,
	},
	{
		name: "cut", text: "the leader is cut off",
		seconds: [...]float64{1.4, 2.3, 4.3, 7.0}, elections: oneElection,
		victim: (*Cluster).Leader, fault: cutOffHost,
	},
	{
		name: "forgotten", text: "a firewall forgets all connections",
		seconds: [...]float64{2.3, 2.8, 6.0, 8.0}, elections: [...]uint64{0, 0, 2, 1},
		fault: forgetAll,
	},
}

func killAgent(_ *Cluster, m *Member)  { m.Host.Crash() }
func powerOff(_ *Cluster, m *Member)   { m.Host.PowerOff() }
func cutOffHost(c *Cluster, m *Member) { c.W.Net.Isolate(m.Host) }

func stopAgent(c *Cluster, m *Member) {
	c.must("hand over", m.Agent().HandOver(context.Background()))
	m.Host.Crash()
}

func drainLeader(c *Cluster, m *Member) {
	c.Wait(time.Minute, "hand-over", func() bool { return !c.drain(m).Leads })
}

func forgetAll(c *Cluster, _ *Member) {
	for _, m := range c.Members() {
		c.W.Net.Forget(m.Host)
	}
}

// allOutages adds the columns between the first and the last, and a long rest before each fault.
func allOutages() bool { return os.Getenv("RAFTLOCK_OUTAGES") == "all" }

// Each fault has a known outage.
func TestOutages(t *testing.T) {
	needs.Only(t, "outages")
	needs.Long(t)
	for _, row := range outageRows {
		for column, trip := range outageTrips {
			if column > 0 && column < len(outageTrips)-1 && !allOutages() {
				continue
			}
			for _, voters := range []int{3, 5} {
				if voters == 5 || !row.overloaded {
					t.Run(fmt.Sprintf("%s-%v-%d", row.name, trip, voters), func(t *testing.T) { row.check(t, column, voters) })
				}
			}
		}
	}
}

func TestOutagePageHasTheBounds(t *testing.T) {
	needs.Also(t, "outages")
	page, err := os.ReadFile("../../docs/outages.md")
	if err != nil {
		t.Fatal(err)
	}
	table := "| fault |"
	for _, trip := range outageTrips {
		table += fmt.Sprintf(" %d ms |", trip.Milliseconds())
	}
	table += "\n|" + strings.Repeat(" --- |", 1+len(outageTrips))
	for _, row := range outageRows {
		table += "\n| " + row.text + " |"
		for column, seconds := range row.seconds {
			table += fmt.Sprintf(" %.1f s (%d) |", seconds, row.elections[column])
		}
	}
	if !strings.Contains(string(page), "\n\n"+table+"\n\n") {
		t.Errorf("docs/outages.md must have this table:\n%s", table)
	}
}

// check compares one cell with its bounds.
func (row outageRow) check(t *testing.T, column, voters int) {
	t.Parallel()
	pauses, elections := make([]time.Duration, outageSeeds), make([]uint64, outageSeeds)
	first, lossy := setting(t, "RAFTLOCK_SEED", 1), 0
	for i := range uint64(outageSeeds) {
		synctest.Test(t, func(t *testing.T) {
			c := NewCluster(New(t, first+i), clusterApart(voters, outageTrips[column]))
			defer c.Close()
			var lost []string
			if pauses[i], elections[i], lost = row.measure(c); len(lost) > 0 {
				if lossy++; pauses[i] < outageSafe || lossy > outageSeeds/2 {
					c.W.Fail("%v have lost their locks in a pause of %v", lost, pauses[i])
				}
			}
		})
	}
	slices.Sort(pauses)
	slices.Sort(elections)
	t.Logf("%s: pauses %v, elections %v, runs with lost locks: %d", t.Name(), pauses, elections, lossy)
	if median, most := pauses[outageSeeds/2], row.seconds[column]; median.Seconds() > most {
		t.Errorf("the median pause is %v, want at most %vs", median, most)
	}
	if median, most := elections[outageSeeds/2], row.elections[column]; median > most {
		t.Errorf("the median number of elections is %d, want at most %d", median, most)
	}
}

// clusterApart has the program's own transports and timers, and the same round trip between all hosts.
func clusterApart(voters int, trip time.Duration) ClusterConfig {
	return ClusterConfig{
		Voters: voters, Forwarders: 1, TCP: true, DelayLeast: trip / 2, DelayMost: trip/2 + trip/50,
		Consensus: func(cfg *consensus.Config) { setTimers(cfg, usualTimeout) },
	}
}

// prepare lets a new cluster settle, and chooses the victim.
func (row outageRow) prepare(c *Cluster) (victim *Member, healthy []*Member) {
	c.WaitLeader(2 * time.Minute)
	time.Sleep(5 * time.Second)
	c.WaitLeader(time.Minute)
	var overloaded *Member
	if row.overloaded {
		overloaded = c.anyFollower()
		overloaded.Host.SetCPUDelay(overloadDelay)
	}
	if row.overloaded || allOutages() {
		time.Sleep(30 * time.Second) // the voters notice the overload, and unused connections close
	}
	if row.victim != nil {
		victim = row.victim(c)
	}
	return victim, slices.DeleteFunc(c.Members(), func(m *Member) bool { return m == victim || m == overloaded })
}

// measure injects the fault while each healthy host holds one lock, and takes and releases another in a loop.
// It returns the longest time that any turn of those loops took, and who has lost the first lock.
func (row outageRow) measure(c *Cluster) (pause time.Duration, elections uint64, lost []string) {
	victim, healthy := row.prepare(c)
	held := make(map[*App]*Handle)
	for _, m := range healthy {
		a := c.open(m, "at-"+m.Host.Name, outageTTL)
		held[a] = c.lock(a, "held-"+a.Name)
	}
	phase := c.W.Rand("fault")
	time.Sleep(time.Duration(phase.Int64N(int64(2 * time.Second))))
	load, stopLoad := context.WithCancel(context.Background())
	defer stopLoad()
	turn := 20*time.Millisecond + 8*c.cfg.DelayMost // a lock and an unlock
	var paces []*pace
	for a := range held {
		paces = append(paces, c.paced(a, load))
	}
	time.Sleep(turn + time.Duration(phase.Int64N(int64(turn))))

	term, began := c.Leader().node().Term(), c.W.Now()
	row.fault(c, victim)
	for range 3 { // the first turn may end with an answer that was on its way
		since := c.W.Now()
		c.Wait(time.Minute, "lock at every healthy host", func() bool {
			return !slices.ContainsFunc(paces, func(p *pace) bool { return !p.turnedAfter(since) })
		})
	}
	for _, p := range paces {
		pause = max(pause, p.pause())
	}
	stopLoad()
	for _, p := range paces {
		<-p.done
	}
	time.Sleep(began + outageTTL - c.W.Now())
	for a, h := range held {
		if !h.Valid() {
			lost = append(lost, a.Name)
		}
	}
	return pause.Round(10 * time.Millisecond), c.WaitLeader(time.Minute).node().Term() - term, lost
}

func (p *pace) turnedAfter(at time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last > at
}
