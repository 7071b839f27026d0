package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/consensus"
)

// A starting agent may have to wait, as for the disk of a paused host. If the host restarts meanwhile, that
// agent's goroutine goes on. It must not take the port, the disk or the gossip of its successor.
func TestBugRestartDuringAStart(t *testing.T) {
	var beforeStart func()
	story(t, func(c *Cluster) {
		m := c.Voters[4]
		overtaken := make(chan struct{})
		beforeStart = func() { <-overtaken }
		go m.Host.Restart()
		synctest.Wait()
		beforeStart = nil
		m.Host.Restart()
		successor := m.Agent()
		time.Sleep(5 * time.Second)
		close(overtaken)
		time.Sleep(5 * time.Second)

		if m.Agent() != successor {
			c.Fatal("the agent of a crashed incarnation has replaced its successor")
		}
		if _, known := (&seat{p: c.Pool, h: c.Voters[0].Host}).Address(successor.ServerID()); !known {
			c.Fatal("gossip has lost the successor's address")
		}
		c.lock(c.open(m, "a", 10*time.Second), "x")
		last := c.Leader().node().AppliedIndex()
		c.Wait(time.Second, "new entry at the successor", func() bool { return m.node().AppliedIndex() >= last })
	}, func(cfg *ClusterConfig) {
		cfg.Consensus = func(*consensus.Config) {
			if beforeStart != nil {
				beforeStart()
			}
		}
	})
}
