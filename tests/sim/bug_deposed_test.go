package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus"
)

// An agent gets a lock from a new leader, and then links to the old one, which has not noticed yet that it
// is deposed. That one answers the reconcile without the log, and does not know the grant. The agent must
// not drop the hold: its next reconcile would release it, while a paused application relies on it.
func TestBugDeposedLeaderSaysGone(t *testing.T) {
	started := 0
	story(t, func(c *Cluster) {
		old, m := c.Voters[0], c.Forwarders[0]
		c.Wait(5*time.Minute, "hand-over to v1", func() bool { return c.Leader() == old })
		time.Sleep(10 * time.Second)
		a, b := c.open(m, "a", 20*time.Second), c.open(c.Forwarders[1], "b", 20*time.Second)
		c.W.Net.Sever("v1 reaches only f1", func(from, to *Host) bool { return from == old.Host && to != m.Host || to == old.Host && from != m.Host })
		linked := func(to func(*Member) bool) func() bool {
			return func() bool {
				_, address, _, ok := m.Agent().LeaderLink()
				return ok && to(c.Leader()) && (address == old.Host.Addr()) == to(old)
			}
		}
		c.Wait(5*time.Second, "link to a new leader", linked(func(x *Member) bool { return x != old && x != nil }))
		c.lock(a, "x")
		a.Stop()
		got := c.queue(context.Background(), b, "x")

		undo := c.W.Net.Firewall("f1 reaches only v1", Wall{Reject: true}, func(from, to *Host) bool { return from == m.Host && to != old.Host })
		c.Wait(2*time.Second, "link to the deposed leader", linked(func(*Member) bool { return true }))
		time.Sleep(50 * time.Millisecond)
		undo()
		c.take(got, time.Minute) // when x is granted, the checkers look at a's lock
		a.Continue()
	}, func(cfg *ClusterConfig) {
		cfg.PreferLeader = []string{"v1"}
		cfg.Consensus = func(cfg *consensus.Config) {
			if started++; started == 1 { // v1 takes 4 s to notice that it has no quorum, instead of 0.5 s
				cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLease = 4*time.Second, 4*time.Second, 4*time.Second
				cfg.ApplyTimeout = 24 * time.Second
			}
		}
	})
}
