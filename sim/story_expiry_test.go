package sim

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// A cluster at the first version never stores its number of voters, and still has to end leases in time. The
// checker of leases judges that, from reads beside other commits.
func TestStoryLeaseEndsInAnOldCluster(t *testing.T) {
	story(t, func(c *Cluster) {
		at := c.Forwarders[0]
		gone, busy := c.open(c.Forwarders[1], "gone", time.Second), c.open(at, "busy", time.Minute)
		c.lock(gone, "x")
		c.W.Net.Isolate(gone.m.Host) // or its agent would give the lock back
		for i := range 25 {
			time.Sleep(200 * time.Millisecond)
			c.lock(busy, fmt.Sprint(i))
			c.must("read", c.Get(context.Background(), at, "x"))
		}
	}, asShipped(3), func(cfg *ClusterConfig) { cfg.Old, cfg.Forwarders = true, 2 })
}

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
