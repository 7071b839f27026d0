package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// detourPause is the longest time for which a broken path to the leader may stop a host's grants.
const detourPause = 4 * time.Second

func overTCP(cfg *ClusterConfig) { cfg.TCP = true }

// relayOf returns the host through which a member's link goes, or nil.
func (c *Cluster) relayOf(m *Member) *Host {
	_, path, _, _ := m.Agent().LeaderLink()
	_, relay := link.SplitDetour(path)
	return c.W.Resolve(relay)
}

func (c *Cluster) cutPath(a, b *Member) {
	c.W.Net.Cut(a.Host, b.Host)
	c.W.Net.Cut(b.Host, a.Host)
}

// keepsLock ends the story unless a host keeps a lock of 10 s through a fault, and gets another one in time.
func (c *Cluster) keepsLock(m *Member, within time.Duration, fault func()) {
	a := c.open(m, fmt.Sprint("holder", len(c.Apps())), outageTTL)
	held := c.lock(a, "held-"+a.Name)
	time.Sleep(time.Duration(c.W.Rand(a.Name).Int64N(int64(2 * time.Second))))
	fault()
	began := c.W.Now()
	c.lock(a, "next-"+a.Name)
	took := c.W.Now() - began
	c.W.tb.Logf("the next lock at %s took %v", m.Host, took)
	if time.Sleep(outageTTL); took > within || !held.Valid() {
		c.Fatal("the next lock at %s took %v; the old one is still held: %v", m.Host, took, held.Valid())
	}
}

func TestStoryDetour(t *testing.T) {
	for _, broken := range brokenPaths {
		for _, role := range []string{"forwarder", "follower"} {
			t.Run(role+", "+broken.name, func(t *testing.T) {
				story(t, func(c *Cluster) {
					leader, term, others := c.settledLeader()
					m := map[string]*Member{"forwarder": c.Forwarders[0], "follower": others[0]}[role]
					c.keepsLock(m, detourPause, func() { broken.do(c.W.Net, m.Host, leader.Host) })
					s := c.statusAt(m)
					want := fmt.Sprintf("the leader %s by a detour through %s, because", leader.Host, c.relayOf(m))
					if !s.HasQuorum || s.ClusterVersion == 0 || !strings.Contains(strings.Join(s.Outlook, "\n"), want) {
						c.Fatal("the status lacks the leader's answer or %q: %v", want, s)
					}
					if verdict := health.Of(c.statusAt(leader)); (len(verdict) == 0) != (role == "forwarder") {
						c.Fatal("with a %s on a detour, the leader's status is %q", role, verdict)
					}
					c.keepsLock(m, time.Second, func() {
						c.W.Net.Heal()
						time.Sleep(2100 * time.Millisecond)
						if outlook := c.statusAt(m).Outlook; strings.Contains(strings.Join(outlook, "\n"), ", because") {
							c.Fatal("the path works again, but the status says %q", outlook)
						}
					})
					if s := c.statusAt(m); len(s.Outlook) > 0 || c.Checks.Count("detours") != 1 {
						c.Fatal("after %d detours, the status still says %q", c.Checks.Count("detours"), s.Outlook)
					}
					c.mustStillLead(leader, term)
				}, asShipped(3))
			})
		}
	}
}

// Nothing is written here, so no member falls behind.
func TestStoryDetourAndReadiness(t *testing.T) {
	for _, broken := range brokenPaths[1:3] {
		for _, role := range []string{"voter", "standby", "forwarder"} {
			t.Run(role+", "+broken.name, func(t *testing.T) {
				story(t, func(c *Cluster) {
					c.waitStandbys()
					c.waitReady(time.Minute, c.Members()...)
					leader, _, others := c.settledLeader()
					m := map[string]*Member{"voter": others[0], "standby": c.Candidates[0], "forwarder": c.Forwarders[0]}[role]
					c.Wait(time.Second, "start", m.Agent().Started)
					broken.do(c.W.Net, m.Host, leader.Host)
					time.Sleep(detourPause)
					for range 15 {
						time.Sleep(time.Second)
						if v := health.Of(m.Agent().OwnStatus()); v.Ready() != (role == "forwarder") || !v.Grants() || !m.Agent().Started() {
							c.Fatal("the verdict is %q, started: %v", v, m.Agent().Started())
						}
					}
					s := c.statusAt(m)
					if role != "forwarder" && !strings.Contains(s.Starting, leader.Host.Addr()) || strings.Contains(fmt.Sprint(s.Outlook), "gone") {
						c.Fatal("the status says %q and %q", s.Starting, s.Outlook)
					}
					if role == "voter" {
						if n := health.MayFail(c.statusAt(others[1])); n != 0 {
							c.Fatal("%d more voters may fail", n)
						}
					}
					c.W.Net.Heal()
					c.Wait(20*time.Second, "readiness", func() bool { return health.Of(m.Agent().OwnStatus()).Ready() })
				}, asShipped(3), func(cfg *ClusterConfig) { cfg.Candidates = 2 })
			})
		}
	}
}

func TestStoryVoterIsNotReadyBetweenTwoDetours(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		m := others[0]
		c.cutPath(m, leader)
		time.Sleep(detourPause)
		c.relayOf(m).Crash()
		for range 300 {
			time.Sleep(10 * time.Millisecond)
			if health.Of(m.Agent().OwnStatus()).Ready() {
				c.Fatal("it is ready")
			}
		}
	}, asShipped(5))
}

func TestStoryNoDrainBesideAVoterOnADetour(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		c.W.Net.wallBetween(others[0].Host, leader.Host, Wall{})
		time.Sleep(detourPause + 2*time.Second)
		for range 15 {
			if r := c.drain(others[1]); r.Ready {
				c.Fatal("the drain has ended: %v", r)
			}
			time.Sleep(time.Second)
		}
	}, asShipped(3))
}

// The voter cannot get the log entry that removes it.
func TestStoryReplacedVoterOnADetourIsReady(t *testing.T) {
	story(t, func(c *Cluster) {
		c.waitStandbys()
		leader, _, others := c.settledLeader()
		m := others[0]
		c.cutPath(m, leader)
		c.Wait(time.Minute, "replacement", func() bool { voters, _ := c.roles(); return !voters[m.name] })
		c.Wait(5*time.Second, "readiness", func() bool { return health.Of(m.Agent().OwnStatus()).Ready() })
	}, asShipped(3), func(cfg *ClusterConfig) { cfg.Candidates, cfg.ReplaceAfter = 2, 20*time.Second })
}

func TestStoryDetourLosesItsRelay(t *testing.T) {
	needs.Slow(t)
	for name, fault := range map[string]func(c *Cluster, relay *Host){
		"killed":              func(_ *Cluster, relay *Host) { relay.Crash() },
		"powered off":         func(_ *Cluster, relay *Host) { relay.PowerOff() },
		"cut from the leader": func(c *Cluster, relay *Host) { c.W.Net.Cut(relay, c.Leader().Host) },
		"forgotten":           func(c *Cluster, relay *Host) { c.W.Net.Forget(relay) },
	} {
		for _, tcp := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, TCP %v", name, tcp), func(t *testing.T) {
				story(t, func(c *Cluster) {
					leader, _, _ := c.settledLeader()
					m := c.Forwarders[0]
					c.keepsLock(m, detourPause, func() { c.cutPath(m, leader) })
					c.keepsLock(m, detourPause, func() { fault(c, c.relayOf(m)) })
				}, asShipped(3), func(cfg *ClusterConfig) { cfg.TCP = tcp })
			})
		}
	}
}

func TestStoryDetourBetweenRegions(t *testing.T) {
	needs.Slow(t)
	for _, trip := range outageTrips[2:] {
		story(t, func(c *Cluster) {
			time.Sleep(10 * time.Second)
			leader, _, _ := c.settledLeader()
			c.keepsLock(c.Forwarders[0], outageTTL, func() { c.cutPath(c.Forwarders[0], leader) })
			c.keepsLock(c.Forwarders[0], outageTTL, c.W.Net.Heal)
			if relay := c.relayOf(c.Forwarders[0]); relay != nil {
				c.Fatal("the link still goes through %s", relay)
			}
		}, func(cfg *ClusterConfig) { *cfg = clusterApart(3, trip) })
	}
}

func TestStoryDetourOutlastsAFlappingPath(t *testing.T) {
	needs.Also(t, "race")
	story(t, func(c *Cluster) {
		leader, _, _ := c.settledLeader()
		c.keepsLock(c.Forwarders[0], time.Second, func() {
			for range 6 {
				c.cutPath(c.Forwarders[0], leader)
				time.Sleep(9 * time.Second)
				c.W.Net.Heal()
				time.Sleep(4500 * time.Millisecond)
			}
		})
		if n := c.Checks.Count("detours"); n > 2 {
			c.Fatal("%d detours", n)
		}
	}, asShipped(3))
}

// A forwarder reaches only one of five voters, while the leadership moves between the others and to that one.
func TestStoryDetourFollowsTheLeader(t *testing.T) {
	needs.Slow(t)
	story(t, func(c *Cluster) {
		_, _, others := c.settledLeader()
		m, reached := c.Forwarders[0], others[3]
		c.keepsLock(m, detourPause, func() {
			for _, v := range c.votersBut(reached) {
				c.cutPath(m, v)
			}
		})
		began := c.W.Now()
		c.must("backup", m.Agent().SendSnapshot(context.Background(), 0, func(*linkpb.SnapshotPart) error { return nil }))
		if took := c.W.Now() - began; took > time.Second {
			c.Fatal("a backup took %v", took)
		}
		for _, next := range []*Member{others[0], reached, others[1]} {
			c.keepsLock(m, detourPause, func() {
				_, err := c.transferLeader(m, next.name)
				c.must("transfer", err)
			})
			if relay := c.relayOf(m); (relay == nil) != (next == reached) {
				c.Fatal("the link to %s goes through %v", next.Host, relay)
			}
		}
		c.keepsLock(m, detourPause+2*time.Second, c.Leader().Host.PowerOff)
	}, asShipped(5), overTCP)
}

// Three of four followers offer a detour, but can make no new connection to the leader.
func TestStoryDetourTriesEachRelay(t *testing.T) {
	needs.Slow(t)
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		others[3].Host.SetCPUDelay(20 * time.Millisecond) // so it answers last
		for _, v := range others[:3] {
			c.W.Net.wallBetween(v.Host, leader.Host, Wall{OnlyNew: true})
		}
		c.keepsLock(c.Forwarders[0], 2*detourPause, func() { c.cutPath(c.Forwarders[0], leader) })
	}, asShipped(5), overTCP)
}

// The followers lose their paths one after the other, so each has a detour before the next one needs it.
func TestStoryDetoursKeepNoLeader(t *testing.T) {
	// If the path breaks just after a heartbeat, the leader needs 1.4 s to miss the next one. The voters then try to
	// connect for 0.375 s, and the transfer follows.
	const handsOverWithin = 2 * time.Second
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		for _, v := range others[:2] {
			c.keepsLock(v, detourPause, func() { c.W.Net.wallBetween(v.Host, leader.Host, Wall{}) })
		}
		c.mustStillLead(leader, term)
		third := others[2]
		if c.relayOf(others[0]) == third.Host {
			third = others[3] // if all detours broke with it, the leader would hand over whether they count or not
		}
		time.Sleep(time.Duration(c.W.Rand("third path").Int64N(int64(2 * time.Second))))
		c.W.Net.wallBetween(third.Host, leader.Host, Wall{})
		c.waitLeads(handsOverWithin, others...)
		c.W.mu.Lock()
		log := c.W.history.String()
		c.W.mu.Unlock()
		if !strings.Contains(log, "most voters cannot connect to this leader: handing over") {
			c.Fatal("%s leads, but %s has not handed over", c.Leader().Host, leader.Host)
		}
	}, asShipped(5))
}

// An agent that could not vote must not tell an autoscaler to stop the next host.
func TestStoryStartOnADetour(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Candidates[0]
		m.Host.Crash()
		c.cutPath(m, c.Leader())
		m.startEmpty(true, true)
		c.Wait(time.Minute, "detour", func() bool { return c.relayOf(m) != nil })
		c.keepsLock(m, time.Second, func() {})
		if starting := m.Agent().Starting(); m.node() != nil || !strings.Contains(starting, "detour") {
			c.Fatal("it is a member, or waits for the wrong thing: %q", starting)
		}
		c.W.Net.Heal()
		c.waitReady(time.Minute, m)
	}, asShipped(3), func(cfg *ClusterConfig) { cfg.Candidates = 1 })
}

func TestStoryOnlyServersRelayAndOnlyToTheLeader(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		c.keepsLock(others[0], detourPause, func() { c.cutPath(others[0], leader) })
		for _, from := range c.Members() {
			for _, to := range c.Members() {
				if got := from.Agent().RelaysTo(to.Host.Addr()); got != (from == others[1] && to == leader) {
					c.Fatal("%s relays to %s: %v", from.Host, to.Host, got)
				}
			}
		}
	}, asShipped(3))
}

// Slow disks leave the agents much time to try detours to the dead leader.
func TestStoryDeadLeaderCausesNoDetours(t *testing.T) {
	for _, fault := range []func(*Host){(*Host).Crash, (*Host).PowerOff, (*Host).Pause} {
		story(t, func(c *Cluster) {
			leader, _, others := c.settledLeader()
			slowDown(others, 400*time.Millisecond)
			fault(leader.Host)
			defer leader.Host.Resume()
			c.Wait(time.Minute, "successor", func() bool { return slices.Contains(others, c.Leader()) })
			c.must("unlock", c.lock(c.open(c.Forwarders[0], "a", time.Minute), "job").Unlock(context.Background()))
			if n := c.W.FrameCounts()["ask/relayed"]; n > 0 {
				c.Fatal("%d questions took a detour", n)
			}
		}, asShipped(3))
	}
}
