package sim

import (
	"context"
	"testing"
	"time"
)

// handOvers has a way to cause each hand-over in which the leader chooses among all voters.
var handOvers = map[string]func(c *Cluster, leader *Member){
	"stop":  func(c *Cluster, m *Member) { c.must("hand over", m.Agent().HandOver(context.Background())) },
	"drain": func(c *Cluster, m *Member) { c.drain(m) },
	"transfer-leader": func(c *Cluster, _ *Member) {
		_, err := c.transferLeader(c.Forwarders[0], "")
		c.must("transfer-leader", err)
	},
	"slow": func(_ *Cluster, m *Member) { m.Host.Disk.SetDelay(300 * time.Millisecond) },
	"full": func(_ *Cluster, m *Member) { roomFor(m, 0) },
	"unreachable": func(c *Cluster, m *Member) {
		c.W.Net.Firewall("into the leader", Wall{OnlyNew: true}, into(m))
		c.breakLinks(c.votersBut(m)...)
	},
}

// mustSucceed waits for the end of a term, and ends the story unless one election makes next the leader.
func (c *Cluster) mustSucceed(old *Member, term uint64, next *Member) {
	c.Wait(30*time.Second, "new leader", func() bool { return c.Leader() != nil && c.Leader() != old })
	time.Sleep(5 * time.Second)
	c.mustStillLead(next, term+1)
}

// For whatever reason a preferred leader hands over, the other preferred voter follows it. The third
// voter has the first name, and answers sooner.
func TestStorySuccessorIsPreferred(t *testing.T) {
	for name, cause := range handOvers {
		t.Run(name, func(t *testing.T) {
			preferring(t, func(c *Cluster, v3 *Member, term uint64) {
				c.Voters[1].Host.SetCPUDelay(10 * time.Millisecond)
				cause(c, v3)
				c.mustSucceed(v3, term, c.Voters[1])
			}, "v2", "v3")
		})
	}
}

// A preferred voter is passed over if it would have to hand over again.
func TestStorySuccessorWouldStay(t *testing.T) {
	for flaw, begin := range map[string]func(*Cluster, *Member){
		"slow":        func(_ *Cluster, m *Member) { m.Host.Disk.SetDelay(120 * time.Millisecond) },
		"port closed": func(c *Cluster, m *Member) { c.W.Net.Firewall("into a follower", Wall{OnlyNew: true}, into(m)) },
	} {
		for _, name := range []string{"stop", "drain", "transfer-leader", "full"} {
			t.Run(flaw+", "+name, func(t *testing.T) {
				preferring(t, func(c *Cluster, v3 *Member, term uint64) {
					begin(c, c.Voters[0])
					time.Sleep(10 * time.Second)
					handOvers[name](c, v3)
					c.mustSucceed(v3, term, c.Voters[1])
				}, "v1", "v3")
			})
		}
	}
}

// Without a preference, the leadership stays in the leader's region.
func TestStorySuccessorIsNear(t *testing.T) {
	for _, name := range []string{"stop", "drain", "transfer-leader", "slow", "full"} {
		t.Run(name, func(t *testing.T) {
			preferring(t, func(c *Cluster, v3 *Member, term uint64) {
				c.W.Net.SetDelay(30*time.Millisecond, 30*time.Millisecond)
				c.W.Net.SetRegion(v3.Host, c.Voters[1].Host)
				handOvers[name](c, v3)
				c.mustSucceed(v3, term, c.Voters[1])
			})
		})
	}
}

// Both preferred voters are slow only while they lead. They do not pass the leadership back and forth.
func TestStorySuccessorWasNoSlowLeader(t *testing.T) {
	preferring(t, func(c *Cluster, _ *Member, term uint64) {
		for range 80 {
			for _, m := range c.Voters[1:] {
				delay := 20 * time.Millisecond
				if m == c.Leader() {
					delay = 300 * time.Millisecond
				}
				m.Host.Disk.SetDelay(delay)
			}
			time.Sleep(time.Second)
		}
		c.mustStillLead(c.Voters[0], term+2)
	}, "v2", "v3")
}
