package sim

import (
	"context"
	"errors"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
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

// If a member of a new cluster is lost before the version is raised, newer commands are refused
// after a bounded wait, and ordinary locks work.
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
		_, err := a.TryLock(context.Background(), "ordinary")
		c.must("an ordinary lock", err)
		if took := c.W.Now() - began; took > time.Second {
			c.Fatal("an ordinary lock took %v", took)
		}
		if _, err := a.RLock(context.Background(), "x"); !errors.Is(err, raftlock.ErrUnsupported) || c.W.Now()-began > 11*time.Second {
			c.Fatal("after %v: %v", c.W.Now()-began, err)
		}
		_, err = a.TryLock(context.Background(), "another")
		c.must("the session lives", err)
	})
}
