package sim

import (
	"testing"
	"time"
)

// The first request that a new cluster gets may be of the newest kind.
func TestStoryNewClusterKnowsAllKindsAtOnce(t *testing.T) {
	for _, voters := range []int{1, 3} {
		story(t, func(c *Cluster) {
			a := c.open(c.Voters[0], "a", 10*time.Second)
			began := c.W.Now()
			c.share(a, "x")
			if took := c.W.Now() - began; took > time.Second {
				c.Fatal("the first shared lock took %v", took)
			}
		}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Forwarders = voters, 0 })
	}
}

// A new cluster that loses a member at once still grants every kind of lock without delay.
func TestStoryNewClusterLosesAMember(t *testing.T) {
	story(t, func(c *Cluster) {
		leader := c.Leader()
		for _, m := range c.Voters {
			if m != leader {
				m.Host.Crash()
				break
			}
		}
		a := c.open(leader, "a", 10*time.Second)
		began := c.W.Now()
		c.share(a, "x")
		if took := c.W.Now() - began; took > time.Second {
			c.Fatal("a shared lock took %v", took)
		}
	})
}
