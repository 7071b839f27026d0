package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/api/health"
)

// These stories are about the rule for whether a voter counts.

// busy makes an application at the forwarder write some dozen entries a second, until stop is called.
func (c *Cluster) busy() (p *pace, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	a := c.open(c.Forwarders[0], "busy", 10*time.Second)
	p = c.paced(a, ctx)
	return p, func() {
		cancel()
		a.Kill() // its last call may wait for a leader
		<-p.done
	}
}

// slowApply is so long that a replica falls behind a busy cluster.
const slowApply = 200 * time.Millisecond

// A follower stores its log, but applies it too slowly. Everything that relies on it says so, and
// nothing else changes. An election does not hide that.
func TestStoryLaggingVoterDoesNotCount(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		at, slow, well := c.Forwarders[0], others[0], others[1]
		_, stop := c.busy()
		slow.SetApplyDelay(slowApply)
		time.Sleep(6 * time.Second)
		stop()

		says := slow.Host.Name + " does not count: it is catching up"
		c.statusSays(health.NotCounted, says)
		at.Host.SetCPUDelay(600 * time.Millisecond) // the leader's answer takes as long as from far away
		c.statusSays(health.NotCounted, says)
		at.Host.SetCPUDelay(0)
		if s := c.statusAt(at); health.MayFail(s) != 0 || s.QuorumSize != 2 {
			c.Fatal("the status is %v", s)
		}
		for _, m := range c.Members() {
			if v := health.Of(m.Agent().OwnStatus()); v.Ready() == (m == slow) {
				c.Fatal("%s lags, and %s says %q", slow.Host, m.Host, v)
			}
		}
		if _, err := c.transferLeader(at, slow.Host.Name); err == nil || !strings.Contains(err.Error(), "is catching up") {
			c.Fatal("transfer-leader: %v", err)
		}
		if r := c.drain(well); r.Ready || !strings.Contains(strings.Join(r.Outlook, "\n"), says) {
			c.Fatal("the drain of the other follower: %v", r)
		}
		c.mustStillLead(leader, term)

		c.must("hand over", leader.Agent().Raft().HandOver(context.Background()))
		c.waitLeads(time.Second, well) // although it is being drained
		well.Agent().Sessions().CancelDrain()
		time.Sleep(time.Second)
		c.statusSays(health.NotCounted, says)

		slow.SetApplyDelay(0)
		time.Sleep(3 * time.Second)
		c.statusSays("", "")
	}, asShipped(3))
}

// After a short burst, both followers still count, but need long to apply it. An administrator cannot
// hand over to them. A leader that stops does so anyway, even when they no longer count.
func TestStoryHandOverToAVoterThatStillApplies(t *testing.T) {
	for _, named := range []bool{true, false} {
		story(t, func(c *Cluster) {
			leader, term, others := c.settledLeader()
			_, stop := c.busy()
			for _, m := range others {
				m.SetApplyDelay(slowApply)
			}
			time.Sleep(time.Second)
			stop()
			to := ""
			if named {
				to = others[0].Host.Name
			}
			if _, err := c.transferLeader(c.Forwarders[0], to); err == nil || !strings.Contains(err.Error(), "still applying") {
				c.Fatal("transfer-leader %s: %v", to, err)
			}
			time.Sleep(2 * time.Second)
			c.mustStillLead(leader, term)
			c.statusSays(health.NotCounted, "")
			c.must("hand over", leader.Agent().Raft().HandOver(context.Background()))
		}, asShipped(3))
	}
}

// A voter comes back, and is slow to apply the log. Until it has, it is not ready, and with an empty
// disk it gets no vote.
func TestStoryReadyWhenTheLogIsApplied(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		story(t, func(c *Cluster) {
			leader, _, others := c.settledLeader()
			m := others[0]
			_, stop := c.busy()
			time.Sleep(2 * time.Second)
			stop()
			goal := leader.node().StaleView().Index()
			m.Host.Crash()
			if wiped {
				m.Host.Disk.Wipe()
			}
			m.SetApplyDelay(slowApply)
			m.Host.Restart()
			c.Wait(time.Minute, "ready voter", func() bool {
				return m.Agent().Starting() == "" || wiped && m.Agent().Raft().Role() == "voter"
			})
			if applied := m.node().StaleView().Index(); applied < goal {
				c.Fatal("wiped: %t; it is ready or promoted at entry %d of %d", wiped, applied, goal)
			}
		}, asShipped(3), func(cfg *ClusterConfig) { cfg.ReplaceAfter = 10 * time.Minute })
	}
}

// Neither load, nor distance, nor a hand-over makes a leader doubt a healthy voter for a moment.
func TestStoryHealthyVotersAlwaysCount(t *testing.T) {
	for _, trip := range []time.Duration{2 * time.Millisecond, 300 * time.Millisecond} {
		story(t, func(c *Cluster) {
			c.settledLeader()
			_, stop := c.busy()
			defer stop()
			c.W.Net.SetDelay(trip/2, trip/2)
			for range 2 {
				old := c.Leader()
				handed := make(chan error, 1)
				go func() { handed <- old.Agent().Raft().HandOver(context.Background()) }()
				for end := c.W.Now() + 8*time.Second; c.W.Now() < end; time.Sleep(5 * time.Millisecond) {
					if l := c.Leader(); l != nil {
						for _, m := range l.Agent().Raft().Members().Servers {
							if !m.Counts() {
								c.Fatal("at a round trip of %v, %s says of %s: %s", trip, l.Host, m.Address, m.WhyNotCounted())
							}
						}
					}
				}
				c.must("hand over", <-handed)
			}
		}, asShipped(3))
	}
}

// slowWrite is so long that a voter among fast ones does not count.
const slowWrite = 170 * time.Millisecond

// If all disks are equally slow, no voter is worse than another, and hosts can still be maintained.
func TestStoryEquallySlowDisksCount(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		for _, m := range c.Members() {
			m.Host.Disk.SetDelay(slowWrite)
		}
		time.Sleep(15 * time.Second)
		c.statusSays("", "")
		_, err := c.transferLeader(c.Forwarders[0], others[0].Host.Name)
		c.must("transfer-leader", err)
		c.Wait(10*time.Second, "end of the drain", func() bool { return c.drain(leader).Ready })
	}, asShipped(3))
}

// A voter's disk keeps crossing a limit. It counts again only when it is clearly better.
func TestStoryVoterAtALimitDoesNotFlap(t *testing.T) {
	for name, set := range map[string]func(m *Member, percent int64){
		"speed": func(m *Member, percent int64) { m.Host.Disk.SetDelay(linkpb.WriteMax * time.Duration(percent) / 100) },
		"room":  func(m *Member, percent int64) { roomFor(m, m.node().StateBytes()*100/percent) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				_, _, others := c.settledLeader()
				_, err := c.fill(5)
				c.must("a lock", err)
				time.Sleep(time.Second)
				for _, step := range []struct {
					percent int64
					mayFail int
				}{{90, 1}, {110, 0}, {90, 0}, {60, 1}} {
					set(others[0], step.percent)
					time.Sleep(10 * time.Second)
					if s := c.statusAt(c.Forwarders[0]); health.MayFail(s) != step.mayFail {
						c.Fatal("at %d%% of the limit, the status is %v", step.percent, s)
					}
				}
			}, asShipped(3))
		})
	}
}

// neverHealthy ends the story if the status at m says "healthy: yes" at any time in the next 15 s.
func (c *Cluster) neverHealthy(m *Member) {
	for end := c.W.Now() + 15*time.Second; c.W.Now() < end; time.Sleep(200 * time.Millisecond) {
		if len(health.Of(c.statusAt(m))) == 0 {
			c.Fatal("%s says that all is healthy", m.Host)
		}
	}
}

// The restart of a follower hides its fault from no host, not even for a moment.
func TestStoryRestartHidesNoFault(t *testing.T) {
	for _, fault := range ailments() {
		if !slices.Contains([]string{"misses a follower", "has a slow disk", "has no room"}, fault.name) {
			continue
		}
		t.Run(fault.name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				leader, _, others := c.settledLeader()
				if undo := fault.do(others[0], others[1]); undo != nil {
					defer undo()
				}
				time.Sleep(10 * time.Second)
				others[0].Host.Restart()
				time.Sleep(time.Second) // the leader notices a stopped agent only after the heartbeat timeout
				c.neverHealthy(leader)
			}, asShipped(3))
		})
	}
}

// One direction between two followers breaks when one restarts, as behind a stateful firewall. That
// host never tells its operator to go on to the next, but it does finish its start.
func TestStoryRestartBreaksAPath(t *testing.T) {
	for restarted := range 2 {
		for _, wall := range []Wall{{}, {Reject: true}} {
			story(t, func(c *Cluster) {
				_, _, others := c.settledLeader()
				m := others[restarted]
				defer c.W.Net.Firewall("between followers", wall, func(from, to *Host) bool {
					return from == others[0].Host && to == others[1].Host
				})()
				m.Host.Restart()
				c.neverHealthy(m)
				if waits := m.Agent().Starting(); waits != "" {
					c.Fatal("%s is still %s", m.Host, waits)
				}
			}, asShipped(3))
		}
	}
}

// A host is replaced by one with a slow disk. Its vote is better than none.
func TestStorySlowStandbyIsPromoted(t *testing.T) {
	story(t, func(c *Cluster) {
		_, _, others := c.settledLeader()
		m := others[0]
		m.Host.Crash()
		m.Host.Disk.Wipe()
		m.Host.Disk.SetDelay(slowWrite)
		heal := c.cutAll("raft/AppendEntries", m) // until its disk is measured
		m.Host.Restart()
		time.Sleep(20 * time.Second)
		heal()
		c.Wait(time.Minute, "promotion", func() bool { return m.Agent().Raft().Role() == "voter" })
	}, asShipped(3), func(cfg *ClusterConfig) { cfg.ReplaceAfter = 10 * time.Minute })
}

// Two followers do not reach each other. One can be drained for the repair, but then no other voter.
func TestStoryDrainOfACutOffFollower(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		defer c.W.Net.Cut(others[0].Host, others[1].Host)()
		time.Sleep(10 * time.Second)
		c.statusSays(health.NotCounted, fmt.Sprintf("it cannot connect to %s at ", others[1].Host))
		for _, m := range []*Member{others[0], others[1], others[0], leader} {
			if r := c.drain(m); r.Ready != (m == others[0]) {
				c.Fatal("the drain of %s: %v", m.Host, r)
			}
			if s := c.statusAt(c.Forwarders[0]); health.MayFail(s) != 0 {
				c.Fatal("during the drain of %s, the status is %v", m.Host, s)
			}
		}
	}, asShipped(3))
}

// ailment is a lasting fault of one voter. peer is a follower.
type ailment struct {
	name string
	do   func(m, peer *Member) (undo func())
}

// ailments returns the ways in which a host stays broken in schedules, and those that Raft's heartbeats
// do not show.
func ailments() []ailment {
	all := []ailment{
		{"is well", func(*Member, *Member) func() { return nil }},
		{"applies slowly", func(m, _ *Member) func() { m.SetApplyDelay(slowApply); return nil }},
		{"writes just fast enough", func(m, _ *Member) func() { m.Host.Disk.SetDelay(140 * time.Millisecond); return nil }},
		{"gets no entries", func(m, _ *Member) func() { return m.c.cutAll("raft/AppendEntries", m) }},
		{"has no room", func(m, _ *Member) func() { roomFor(m, 0); return nil }},
		{"misses a follower", func(m, peer *Member) func() { return m.c.W.Net.Cut(m.Host, peer.Host) }},
		{"cannot connect", func(m, _ *Member) func() {
			return m.c.W.Net.Firewall("out of "+m.Host.Name, Wall{}, func(from, to *Host) bool { return from == m.Host && to != m.Host })
		}},
	}
	for _, w := range ways {
		if w.name != "crashes again and again" { // each crash is a new fault
			all = append(all, ailment{w.name, func(m, peer *Member) func() {
				return w.do(context.Background(), m.Host, peer.Host, m.c.W.Rand("ailment"))
			}})
		}
	}
	return all
}

// checkMayFail checks the promise of "may fail": if the status says so 10 s after the last fault
// began, then the crash of any one voter costs no more than a failover. sick and victim are
// positions among the voters, of which the leader is the first. It reports whether the status said so.
func checkMayFail(t *testing.T, voters int, sick map[int]ailment, victim int) (promised bool) {
	const failoverMax = 3 * time.Second
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		all := slices.Concat([]*Member{leader}, others)
		p, stop := c.busy()
		defer stop()
		for i, m := range all {
			if fault, ok := sick[i]; ok {
				if undo := fault.do(m, others[i%len(others)]); undo != nil {
					defer undo()
				}
			}
		}
		time.Sleep(10 * time.Second)
		s := c.statusAt(c.Forwarders[0])
		if promised = health.Of(s).Grants() && health.MayFail(s) > 0; !promised {
			return
		}
		p.pause()
		all[victim].Host.Crash()
		time.Sleep(2 * failoverMax)
		if pause := p.pause(); pause > failoverMax {
			c.Fatal("nobody got a lock for %v after the crash of %s, but the status was %v", pause, all[victim].Host, s)
		}
	}, asShipped(voters))
	return promised
}

// One follower of three voters has each ailment in turn, and each voter is stopped.
func TestStoryMayFail(t *testing.T) {
	for _, fault := range ailments() {
		t.Run(fault.name, func(t *testing.T) {
			for victim := range 3 {
				if !checkMayFail(t, 3, map[int]ailment{1: fault}, victim) {
					if fault.name == "is well" {
						t.Error("the status says that no voter may fail")
					}
					return
				}
			}
		})
	}
}

// Any one or two of five voters have random ailments. RAFTLOCK_SCHEDULES says how many clusters are tried.
func TestMayFailAtRandom(t *testing.T) {
	first, all := setting(t, "RAFTLOCK_SEED", 1), ailments()
	for n := range setting(t, "RAFTLOCK_SCHEDULES", 8) {
		rng := rand.New(rand.NewPCG(first, n))
		sick, name := make(map[int]ailment), fmt.Sprint(n)
		for _, i := range rng.Perm(5)[:1+rng.IntN(2)] {
			sick[i] = one(rng, all)
			name += fmt.Sprintf(", %d %s", i, sick[i].name)
		}
		t.Run(name, func(t *testing.T) { t.Log("one may fail:", checkMayFail(t, 5, sick, rng.IntN(5))) })
	}
}
