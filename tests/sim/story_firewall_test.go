package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/consensus"
)

// firewallPause is the longest time for which a firewall at one host may stop the grants at the others.
const firewallPause = 3 * time.Second

func into(members ...*Member) func(_, dialled *Host) bool {
	return func(_, dialled *Host) bool {
		return slices.ContainsFunc(members, func(m *Member) bool { return m.Host == dialled })
	}
}

func outOf(members ...*Member) func(dialler, _ *Host) bool {
	return func(dialler, dialled *Host) bool { return into(members...)(dialled, dialler) }
}

// asShipped gives a cluster this many voters, one forwarder, and the timeouts of the program.
func asShipped(voters int) func(*ClusterConfig) {
	return func(cfg *ClusterConfig) {
		cfg.Voters, cfg.Forwarders = voters, 1
		cfg.Consensus = func(cfg *consensus.Config) {
			cfg.HeartbeatTimeout, cfg.LeaderLease = 750*time.Millisecond, 750*time.Millisecond
		}
	}
}

// pauseAt returns the longest time without a grant at an agent, during a fault and for six seconds after it.
func (c *Cluster) pauseAt(m *Member, fault func()) time.Duration {
	stop, cancel := context.WithCancel(context.Background())
	p := c.paced(c.open(m, "paced", 10*time.Second), stop)
	defer func() {
		cancel()
		c.W.Net.Heal()
		<-p.done
	}()
	fault()
	time.Sleep(6 * time.Second)
	return p.pause()
}

// The leader's host takes no connections, but Raft's own go on, because the leader has made them.
// Another voter leads soon.
func TestStoryLeaderPortClosed(t *testing.T) {
	for _, voters := range []int{3, 5} {
		for name, how := range map[string]Wall{"drop": {}, "reject": {Reject: true}, "new": {OnlyNew: true}} {
			t.Run(fmt.Sprintf("%d voters, %s", voters, name), func(t *testing.T) {
				story(t, func(c *Cluster) {
					leader, term, others := c.settledLeader()
					pause := c.pauseAt(c.Forwarders[0], func() {
						c.W.Net.Firewall("into the leader", how, into(leader))
						if how.OnlyNew {
							c.breakLinks(append(others, c.Forwarders...)...)
						}
					})
					if now := others[0].node().Term(); pause > firewallPause || now != term+1 {
						c.Fatal("no grant for %v; term %d follows term %d", pause, now, term)
					}
				}, asShipped(voters))
			})
		}
	}
}

// A follower takes no new connections, which nobody notices until it leads. It hands over each time,
// without backing off, because its successors work.
func TestStoryClosedFollowerWins(t *testing.T) {
	story(t, func(c *Cluster) {
		_, _, others := c.settledLeader()
		closed := others[0]
		pause := c.pauseAt(c.Forwarders[0], func() {
			c.W.Net.Firewall("into a follower", Wall{OnlyNew: true}, into(closed))
			for range 3 {
				c.must("transfer", c.Leader().node().Transfer(context.Background(), consensus.ServerID(closed.Agent().ServerID()), closed.Host.Addr()))
				time.Sleep(3 * time.Second)
				if c.Leader() == closed {
					c.Fatal("%s still leads", closed.Host)
				}
			}
		})
		if pause > firewallPause {
			c.Fatal("no grant for %v", pause)
		}
	}, asShipped(3))
}

// A firewall at a follower or at forwarders, or between the leader and half of the other voters, causes
// no election.
func TestStoryFirewallDeposesNobody(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		half := func(dialler, dialled *Host) bool {
			return dialled == leader.Host && outOf(others[0], others[1], c.Forwarders[0])(dialler, dialled)
		}
		for _, stops := range []func(_, _ *Host) bool{into(others[0]), outOf(others[0]), half} {
			for _, how := range []Wall{{}, {Reject: true}} {
				undo := c.W.Net.Firewall("at some", how, stops)
				time.Sleep(4 * time.Second)
				undo()
				c.settledLeader()
				c.mustStillLead(leader, term)
			}
		}
	}, asShipped(5))
}

// The leader takes no new connections, but the links that exist work. So it goes on leading.
func TestStoryLinksOutlastAFirewall(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, _ := c.settledLeader()
		c.W.Net.Firewall("into the leader", Wall{OnlyNew: true}, into(leader))
		time.Sleep(10 * time.Second)
		c.mustStillLead(leader, term)
	}, asShipped(3))
}

// No heartbeat gets through for a while, as under overload, but the leader's host accepts connections.
// So it goes on leading.
func TestStorySlowLinksDeposeNobody(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, _ := c.settledLeader()
		c.W.Net.Firewall("slow links", Wall{OnlyLinks: true}, into(leader))
		time.Sleep(10 * time.Second)
		c.mustStillLead(leader, term)
	}, asShipped(3))
}

// The port is closed on every host, so no other leader would be better. When it is opened on the others,
// one of them takes over.
func TestStoryPortClosedEverywhere(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		c.W.Net.Firewall("into the leader", Wall{OnlyNew: true}, into(leader))
		open := c.W.Net.Firewall("into the others", Wall{OnlyNew: true}, into(others...))
		c.breakLinks(append(others, c.Forwarders...)...)
		time.Sleep(30 * time.Second)
		c.mustStillLead(leader, term)
		open()
		c.waitReach(c.Forwarders[0], api.Reason_REASON_OK, firewallPause)
	}, asShipped(3))
}

// Each voter accepts connections until it leads. Leadership does not go round all the time.
func TestStorySuccessorsFailToo(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, _ := c.settledLeader()
		undo := c.W.Net.Firewall("into the leader", Wall{}, into(leader))
		closed, next := leader, leader
		for over := c.W.Now() + time.Minute; c.W.Now() < over; time.Sleep(time.Millisecond) {
			for _, m := range c.Voters {
				if m != closed && m.node().State() == raft.Leader {
					next = m
				}
			}
			if next != closed {
				undo()
				closed, undo = next, c.W.Net.Firewall("into the leader", Wall{}, into(next))
			}
		}
		// Each of the three can give up after 0, 5, 15 and 35 s, and starts again if it got a link by luck.
		// Without the backoff there is an election every second or two.
		if n := closed.node().Term() - term; n < 3 || n > 25 {
			c.Fatal("%d elections in a minute", n)
		}
	}, asShipped(3))
}

// The leader can make no new connections, and has lost those on which it proves that it leads. Raft's go
// on. It renews no lease, and cannot reach a successor, so it resigns.
func TestStoryLeaderCannotConnect(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, _ := c.settledLeader()
		c.W.Net.Firewall("out of the leader", Wall{OnlyNew: true, Also: "ask/"}, outOf(leader))
		c.Wait(6*time.Second, "another voter leads", func() bool { return c.Leader() != nil && c.Leader() != leader })
	}, asShipped(3))
}

// New connections are blocked both ways, so the transfer fails. The leader resigns instead.
func TestStoryTransferBlockedToo(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		c.W.Net.Firewall("into the leader", Wall{OnlyNew: true}, into(leader))
		c.W.Net.Firewall("out of the leader", Wall{OnlyNew: true, Also: "raft/TimeoutNow"}, outOf(leader))
		c.breakLinks(others...)
		c.Wait(6*time.Second, "another voter leads", func() bool { return c.Leader() != nil && c.Leader() != leader })
	}, asShipped(3))
}

// A leader that stops hands over to a voter that can win the election, and not to one that can make no
// connections.
func TestStoryHandOverBesideABlockedVoter(t *testing.T) {
	for _, wall := range []Wall{{Reject: true}, {}} { // if packets are dropped, it still counts for some seconds
		story(t, func(c *Cluster) {
			leader, term, others := c.settledLeader()
			c.W.Net.Firewall("out of a follower", wall, outOf(others[0]))
			time.Sleep(2 * time.Second)
			c.W.Net.HoldTo(others[1].Host, c.W.Now()+20*time.Millisecond) // so the blocked one answers first
			c.must("hand over", leader.Agent().HandOver(context.Background()))
			time.Sleep(500 * time.Millisecond)
			c.mustStillLead(others[1], term+1)
		}, asShipped(3))
	}
}

// An agent that cannot reach the leader logs its address, once.
func TestStoryUnreachedLeaderIsNamed(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, _ := c.settledLeader()
		c.W.Net.Firewall("one forwarder", Wall{}, func(dialler, dialled *Host) bool {
			return dialler == c.Forwarders[0].Host && dialled == leader.Host
		})
		time.Sleep(20 * time.Second)
		c.W.mu.Lock()
		log := c.W.history.String()
		c.W.mu.Unlock()
		if n := strings.Count(log, "cannot reach the leader at "+leader.Host.Addr()); n != 1 {
			c.Fatal("%d lines name the leader's address", n)
		}
	}, asShipped(3), func(cfg *ClusterConfig) { cfg.NoDetours = true })
}
