package sim

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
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

// A new cluster serves its first request by the newest rules.
func TestStoryNewClusterBeginsWithTheNewestRules(t *testing.T) {
	story(t, func(c *Cluster) {
		a := c.open(c.Voters[0], "a", 10*time.Second)
		if version := c.version(); version != command.VersionNewest {
			c.Fatal("the first session was opened at cluster version %d", version)
		}
		_, err := a.Lock(context.Background(), "x", raftlock.WithPermits(1))
		c.must("take the only permit", err)
		if _, err := a.TryLock(context.Background(), "x", raftlock.WithPermits(3)); !errors.Is(err, raftlock.ErrHeld) {
			c.Fatal("a second permit beside a holder that allows one: %v", err)
		}
	})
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
		if version := c.version(); version != command.VersionNewest {
			c.Fatal("the cluster version is %d", version)
		}
	})
}
