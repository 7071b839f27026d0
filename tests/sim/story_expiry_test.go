package sim

import (
	"testing"
	"time"
)

// The leader dies while it commits an open, and the failover takes longer than the session's TTL. The new leader
// restarts the lease, so the session must work.
func TestStoryOpenOutlastsItsTTL(t *testing.T) {
	const ttl = 4 * time.Second
	story(t, func(c *Cluster) {
		time.Sleep(5 * time.Second)
		leader, _, _ := c.settledLeader()
		slowDown(c.Voters, 400*time.Millisecond)
		time.Sleep(3 * time.Second)
		time.AfterFunc(200*time.Millisecond, leader.Host.PowerOff)
		began := c.W.Now()
		a := c.open(c.Forwarders[0], "a", ttl)
		if took := c.W.Now() - began; took <= ttl {
			c.Fatal("the open took only %v", took)
		}
		c.lock(a, "x")
	}, func(cfg *ClusterConfig) { *cfg = clusterOnRealDisks(3) })
}
