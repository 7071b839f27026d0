package sim

import (
	"context"
	"testing"
	"time"
)

// A voter that was away gets a snapshot. The network holds messages back, and so delivers
// the same snapshot once more, when the voter has long applied newer entries. The voter must
// not go back to the snapshot.
func TestStoryLateSnapshot(t *testing.T) {
	story(t, func(c *Cluster) {
		v := c.Voters[0]
		if v == c.Leader() {
			v = c.Voters[1]
		}
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		v.Host.Crash()
		for range 200 { // more entries than the log keeps for voters that are behind
			c.must("unlock", c.lock(a, "x").Unlock(context.Background()))
		}
		time.Sleep(10 * time.Second)
		installs := c.W.FrameCounts()["raft/InstallSnapshot-reply"]
		c.W.Net.SetRepeats(1, 3*time.Second)
		v.Host.Restart()
		var applied uint64
		for end := c.W.Now() + 10*time.Second; c.W.Now() < end; time.Sleep(time.Millisecond) {
			if n := v.Agent().Node(); n != nil {
				now := n.AppliedIndex()
				if now < applied {
					c.Fatal("%s had applied %d and went back to %d", v.Host, applied, now)
				}
				applied = now
			}
			if c.W.Now()%(100*time.Millisecond) < time.Millisecond {
				c.must("unlock", c.lock(a, "x").Unlock(context.Background()))
			}
		}
		if c.W.FrameCounts()["raft/InstallSnapshot-reply"] == installs || applied == 0 {
			c.Fatal("no snapshot was sent: it has applied %d", applied)
		}
	}, func(cfg *ClusterConfig) { *cfg = ScheduleConfig() })
}
