package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// These stories have voters with --prefer-leader.

// preferring runs a story with three voters, of which the named ones prefer to lead. It begins just
// after v3 has become the leader.
func preferring(t *testing.T, f func(c *Cluster, v3 *Member, term uint64), names ...string) {
	t.Helper()
	story(t, func(c *Cluster) {
		c.settledLeader()
		_, err := c.transferLeader(c.Forwarders[0], "v3")
		c.must("transfer-leader", err)
		v3, term, _ := c.settledLeader()
		f(c, v3, term)
	}, asShipped(3), func(cfg *ClusterConfig) { cfg.PreferLeader = names })
}

// The preferred voter leads after a minute, and no lock is lost. The status and the command say so
// beforehand.
func TestStoryPreferredVoterTakesOver(t *testing.T) {
	preferring(t, func(c *Cluster, v3 *Member, term uint64) {
		at, v1 := c.Forwarders[0], c.Voters[0]
		held := c.lock(c.open(at, "holder", 10*time.Second), "x")
		c.statusSays("", "a voter with --prefer-leader takes over")
		time.Sleep(55 * time.Second)
		c.mustStillLead(v3, term)
		c.waitLeads(10*time.Second, v1)
		c.settledLeader()
		c.mustStillLead(v1, term+1)

		s, err := c.service(at).Status(context.Background(), &api.StatusRequest{})
		c.must("status", err)
		if len(s.Outlook) > 0 || !held.Valid() || slices.ContainsFunc(s.Nodes, func(n *api.Node) bool { return n.PreferLeader != (n.Name == "v1") }) {
			c.Fatal("the lock is valid: %t; the status is %v", held.Valid(), s)
		}
		for _, step := range []struct{ to, preferred string }{{"v2", "v1"}, {"v1", ""}} {
			if r, err := c.transferLeader(at, step.to); err != nil || r.Preferred != step.preferred {
				c.Fatal("transfer-leader %s: %v, %v", step.to, r, err)
			}
			c.settledLeader()
		}
	}, "v1")
}

// Two of three voters prefer to lead. One of them does soon after each restart.
func TestStoryPreferredAfterEachRestart(t *testing.T) {
	preferring(t, func(c *Cluster, _ *Member, _ uint64) {
		for _, m := range c.Voters {
			m.Host.Restart()
			time.Sleep(5 * time.Second)
			c.waitLeads(70*time.Second, c.Voters[:2]...)
		}
	}, "v1", "v2")
}

// Neither of two preferred voters hands over to the other.
func TestStoryPreferredLeaderStays(t *testing.T) {
	preferring(t, func(c *Cluster, _ *Member, _ uint64) {
		for _, name := range []string{"v2", "v1"} {
			c.settledLeader()
			_, err := c.transferLeader(c.Forwarders[0], name)
			c.must("transfer-leader", err)
			leader, term, _ := c.settledLeader()
			time.Sleep(70 * time.Second)
			c.mustStillLead(leader, term)
		}
	}, "v1", "v2")
}

// A preferred voter with a fault causes no election and no attempt, however often it seems well for
// a while. It leads when it has been repaired.
func TestStoryPreferredVoterIsUnwell(t *testing.T) {
	const lasts = 80 * time.Second
	twice := func(fault func()) {
		for range 2 {
			time.Sleep(lasts / 2)
			fault()
			time.Sleep(3 * time.Second)
		}
	}
	for name, fault := range map[string]func(c *Cluster, m *Member){
		"restarts": func(_ *Cluster, m *Member) { twice(m.Host.Restart) },
		"drops out": func(c *Cluster, m *Member) { // only Raft's messages are lost, so its link stays
			twice(func() {
				back := c.W.Now() + 3*time.Second
				c.W.OnFrame(func(f *Frame) Action {
					if strings.HasPrefix(f.Kind, "raft/") && f.To == m.Host.Name && c.W.Now() < back {
						return Cut
					}
					return Deliver
				})
			})
		},
		"drained": func(c *Cluster, m *Member) {
			c.drain(m)
			time.Sleep(lasts)
			m.Host.Restart()
		},
		"slow": func(_ *Cluster, m *Member) {
			m.Host.Disk.SetDelay(300 * time.Millisecond)
			time.Sleep(lasts)
			m.Host.Disk.SetDelay(0)
		},
		"behind": func(c *Cluster, m *Member) {
			defer c.cutAll("raft/AppendEntries", m)()
			a := c.open(c.Forwarders[0], "a", 10*time.Second)
			for range 510 {
				c.must("release", c.lock(a, "x").Unlock(context.Background()))
			}
			time.Sleep(lasts)
		},
		"port closed": func(c *Cluster, m *Member) {
			defer c.W.Net.Firewall("into the preferred voter", Wall{OnlyNew: true}, into(m))()
			time.Sleep(lasts)
		},
	} {
		t.Run(name, func(t *testing.T) {
			preferring(t, func(c *Cluster, v3 *Member, term uint64) {
				fault(c, c.Voters[0])
				c.mustStillLead(v3, term)
				c.waitLeads(90*time.Second, c.Voters[0])
			}, "v1")
		})
	}
}

// The preferred voter never gets the request to start an election. The leader tries only once, and
// the status says what to do.
func TestStoryPreferredTransferFails(t *testing.T) {
	preferring(t, func(c *Cluster, v3 *Member, term uint64) {
		heal := c.cutAll("raft/TimeoutNow", nil)
		time.Sleep(70 * time.Second)
		heal()
		c.lock(c.open(c.Forwarders[0], "a", 10*time.Second), "x")
		time.Sleep(130 * time.Second) // longer than the doubled wait
		c.mustStillLead(v3, term)
		c.statusSays("", "run raftlock admin transfer-leader v1")
		_, err := c.transferLeader(c.Forwarders[0], "v1")
		c.must("transfer-leader", err)
	}, "v1")
}

// The preferred voter crashes whenever it leads. Its wait doubles, whichever voter leads meanwhile.
func TestStoryPreferredVoterFailsWhenItLeads(t *testing.T) {
	preferring(t, func(c *Cluster, _ *Member, _ uint64) {
		v1 := c.Voters[0]
		c.waitLeads(70*time.Second, v1)
		for i, minutes := range []time.Duration{2, 4} {
			v1.Host.Crash()
			time.Sleep(5 * time.Second)
			_, err := c.transferLeader(c.Forwarders[0], c.Voters[1+i].Host.Name) // not the one that has handed over
			c.must("transfer-leader", err)
			v1.Host.Restart()
			leader, term, _ := c.settledLeader()
			time.Sleep(minutes*time.Minute - 10*time.Second)
			c.mustStillLead(leader, term)
			c.statusSays("", fmt.Sprintf("reachable for %d minutes", minutes))
			c.waitLeads(20*time.Second, v1)
		}
	}, "v1")
}
