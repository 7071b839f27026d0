package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The leader's agent is drained while a process on its host holds a lock. Another agent leads
// and votes instead, and the process keeps its lock. When it has given the lock up, the agent
// can be stopped. When the agent is back, it can vote again.
func TestStoryDrainedLeaderIsReplaced(t *testing.T) {
	needs.Also(t, "race")
	story(t, func(c *Cluster) {
		m := c.Leader()
		held := c.lock(c.open(m, "holder", ttlOfMembers), "x")
		c.Wait(time.Minute, "vote that moves", func() bool { r := c.drain(m); return !r.Votes && !r.Leads })
		time.Sleep(2 * ttlOfMembers)
		if r := c.drain(m); r.Ready || r.Holds != 1 || !held.Valid() {
			c.Fatal("drained: %v; the lock is valid: %t", r, held.Valid())
		}
		c.must("release x", held.Unlock(context.Background()))
		if r := c.drain(m); !r.Ready {
			c.Fatal("it cannot be stopped: %v", r)
		}
		c.waitVoters(3, time.Minute)

		m.Host.Crash()
		m.Host.Restart()
		c.Wait(time.Minute, "agent that is ready to vote again", func() bool {
			_, standbys := c.roles()
			return standbys[m.Host.Name]
		})
	}, replacing, func(cfg *ClusterConfig) { cfg.Candidates = 1 })
}

// A follower's replica learns of a grant after its caller does. A drain counts the lock all the same.
func TestStoryDrainRightAfterAGrant(t *testing.T) {
	story(t, func(c *Cluster) {
		time.Sleep(5 * time.Second) // until every replica can answer reads
		m := c.anyFollower()
		m.Host.Disk.Stall(time.Second) // so that this one lacks the grant
		c.sharePlain(c.plainAPI(m), "me")
		if r := c.drain(m); r.Ready || r.Holds != 1 {
			c.Fatal("drained: %v", r)
		}
	})
}

// Two of three hosts are drained at the same time, and nobody can vote instead. Their administrators
// are told one after the other that the host can be stopped, so there is always a majority.
func TestStoryTwoDrains(t *testing.T) {
	story(t, func(c *Cluster) {
		waiting := slices.Clone(c.Voters[:2])
		for len(waiting) > 0 {
			var ready []*Member
			c.Wait(time.Minute, "host that can be stopped", func() bool {
				for _, m := range waiting {
					if c.drain(m).Ready {
						ready = append(ready, m)
					}
				}
				return len(ready) > 0
			})
			time.Sleep(time.Minute) // nothing is stopped yet, and the other one has to wait
			for _, m := range waiting {
				if c.drain(m).Ready != (m == ready[0]) {
					c.Fatal("%s can be stopped: %t, although %s can be", m.Host.Name, m != ready[0], ready[0].Host.Name)
				}
			}
			waiting = slices.DeleteFunc(waiting, func(m *Member) bool { return m == ready[0] })
			ready[0].Host.Crash()
			for _, m := range waiting {
				if c.drain(m).Ready {
					c.Fatal("%s can be stopped while %s is", m.Host.Name, ready[0].Host.Name)
				}
			}
			ready[0].Host.Restart()
		}
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}
