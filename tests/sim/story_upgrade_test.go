package sim

import (
	"context"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// waitNewest waits until the cluster has the newest version, and each voter's data directory requires it.
func (c *Cluster) waitNewest(within time.Duration) {
	c.Wait(within, "newest cluster version, on every voter's disk", func() bool {
		leader := c.Leader()
		if leader == nil || leader.Agent().Raft().Leader() == nil || c.version() != command.VersionNewest {
			return false
		}
		marked := make(map[string]uint32)
		for _, a := range leader.Agent().Raft().Leader().Agents() {
			marked[a.Name] = a.Marked
		}
		for _, m := range c.Voters {
			if marked[m.name] != command.VersionNewest {
				return false
			}
		}
		return true
	})
}

// A new cluster needs neither finish-upgrade nor a day's wait. It stores its number of voters at once, too.
func TestStoryNewClusterGetsTheNewestVersion(t *testing.T) {
	story(t, func(c *Cluster) {
		c.waitNewest(5 * time.Second)
		if voters := c.Leader().node().StaleView().Voters(); int(voters) != len(c.Voters) {
			c.Fatal("the state asks for %d voters, want %d", voters, len(c.Voters))
		}
	})
}

// Voters are upgraded one after another. The cluster keeps the older program's version, and so the way
// back, until the upgrade is finished. Locks work throughout. Only then is a plain owner's second acquire refused.
func TestStoryRollingUpgrade(t *testing.T) {
	story(t, func(c *Cluster) {
		a, b := c.open(c.Forwarders[0], "a", 30*time.Second), c.open(c.Forwarders[1], "b", 30*time.Second)
		kept := c.lock(a, "kept")
		ctx, plain := context.Background(), c.plainAPI(c.Forwarders[0])
		acquire := func(owner string, wait time.Duration) (*api.AcquireResponse, error) {
			q := plainFor(owner, time.Hour, wait)
			q.Lock = "plain"
			return plain.Acquire(ctx, q)
		}
		held, err := acquire("o", 0)
		c.must("plain acquire", err)
		next := make(chan uint64, 1)
		go func() {
			r, _ := acquire("p", time.Hour)
			next <- r.GetLock().GetToken()
		}()
		for _, m := range c.Voters {
			if c.finishUpgrade() {
				c.Fatal("%s has the older program, and finish-upgrade is accepted", m.Host)
			}
			c.must("unlock", c.share(b, "x").Unlock(context.Background()))
			m.Upgrade()
			c.WaitLeader(time.Minute)
			time.Sleep(5 * time.Second)
			if version := c.version(); version != c.cfg.Old {
				c.Fatal("the cluster has version %d before the upgrade is finished", version)
			}
			if again, err := acquire("o", 0); again.GetLock().GetToken() != held.Lock.Token {
				c.Fatal("before the upgrade is finished, the owner's second acquire got %v (%v)", again, err)
			}
		}
		c.Wait(time.Minute, "leader that can finish the upgrade", c.finishUpgrade)
		c.waitNewest(time.Minute)
		if !kept.Valid() {
			c.Fatal("the upgrade has cost a lock")
		}
		_, err = acquire("o", 0)
		c.refusedFor("the owner's second acquire", err, "HELD", "no")
		_, err = plain.Renew(ctx, &api.RenewRequest{Lock: "plain", Token: held.Lock.Token})
		c.must("renewal of the older hold", err)
		_, err = plain.Release(ctx, &api.ReleaseRequest{Lock: "plain", Owner: "o"})
		c.must("release of the older hold", err)
		if token := <-next; token <= held.Lock.Token {
			c.Fatal("the older wait got token %d after %d", token, held.Lock.Token)
		}
	}, func(cfg *ClusterConfig) { cfg.Old = 4 })
}
