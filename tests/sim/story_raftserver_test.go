package sim

import (
	"context"
	"testing"
	"time"
)

// An agent's Raft server is stopped while the agent goes on. The agent's applications keep
// their locks, which are renewed through the other voters, and can take new ones. The
// agent starts the server again on the same stores, because the leader says that it is a
// member. It catches up, and its vote counts: of three voters another one crashes, and the
// last two still elect a leader.
func TestStoryRaftServerStopsAndStarts(t *testing.T) {
	for name, leads := range map[string]bool{"leader": true, "follower": false} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				m := c.Leader()
				if !leads {
					m = c.otherThan(m)
				}
				const ttl = 10 * time.Second
				app := c.open(m, "app", ttl)
				held := c.lock(app, "x")

				c.must("stop the Raft server", m.Agent().Raft().Stop())
				if m.Agent().HasReplica() {
					c.Fatal("%s has a replica without a server", m.Host.Name)
				}
				c.lock(app, "y")
				c.Wait(time.Minute, "server that has caught up", func() bool {
					n, l := m.node(), c.Leader()
					return n != nil && l != nil && n.AppliedIndex() >= l.node().CommitIndex() && m.Agent().Sessions().LeaderApplied() > 0
				})
				crashed := c.Leader()
				if crashed == m {
					crashed = c.otherThan(m)
				}
				crashed.Host.PowerOff()
				time.Sleep(3 * ttl)
				c.WaitLeader(20 * time.Second)
				c.lock(app, "z")
				if !held.Valid() || c.token("x") != held.Token {
					c.Fatal("valid: %t; token %d, of the lock %d", held.Valid(), held.Token, c.token("x"))
				}
			}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
		})
	}
}

// A Raft server is stopped on purpose while the watchdog's question waits for its answer. That
// is no reason to restart the agent.
func TestStoryProgressWhileTheRaftServerStops(t *testing.T) {
	story(t, func(c *Cluster) {
		time.Sleep(time.Minute) // a server that still commits an entry would stop later than the leader answers
		m := c.Leader()
		c.W.Net.Isolate(m.Host) // without its followers, the leader takes a moment to answer
		asked := make(chan error, 1)
		go func() { asked <- m.Agent().Progress(context.Background()) }()
		time.Sleep(100 * time.Millisecond)
		c.must("stop the Raft server", m.Agent().Raft().Stop())
		c.must("progress", <-asked)
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}

// Two parts of an agent stop its Raft server at the same time. One waits until the other has
// done it, and the rest of the world goes on meanwhile.
func TestStoryRaftServerIsStoppedTwice(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Leader()
		app := c.open(m, "app", time.Minute)
		m.Host.Disk.Stall(time.Second) // so the server needs a while to end
		locked := make(chan error, 1)
		go func() { _, err := app.Lock(context.Background(), "x"); locked <- err }()
		time.Sleep(100 * time.Millisecond)
		first := make(chan error, 1)
		go func() { first <- m.Agent().Raft().Stop() }()
		time.Sleep(time.Millisecond)
		c.must("stop the Raft server again", m.Agent().Raft().Stop())
		c.must("stop the Raft server", <-first)
		c.must("lock", <-locked)
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}
