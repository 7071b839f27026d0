package sim

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// soleVoterStory runs f on a cluster with one voter, two standbys and two forwarders.
func soleVoterStory(t *testing.T, f func(c *Cluster, voter *Member)) {
	t.Helper()
	story(t, func(c *Cluster) {
		c.waitStandbys()
		time.Sleep(5 * time.Second)
		f(c, c.Voters[0])
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates = 1, 2 })
}

// The voter, a forwarder and one standby lose power, and the other standby is recovered. The three boot together, and
// reach the recovered cluster only 12 s later. The old voter grants nothing.
func TestStorySoleVoterAwaitsItsStandby(t *testing.T) {
	soleVoterStory(t, func(c *Cluster, voter *Member) {
		c.Checks.blind()
		left, lost := c.Candidates[0], []*Member{voter, c.Forwarders[0], c.Candidates[1]}
		var hosts []*Host
		for _, m := range lost {
			m.Host.PowerOff()
			hosts = append(hosts, m.Host)
		}
		c.leaderless()
		c.recoverAt(left)
		undo := c.W.Net.Partition(hosts)
		for _, m := range lost {
			c.hideFrom(m, left, c.Forwarders[1])
			m.Host.Restart()
		}
		for i := range 300 {
			time.Sleep(100 * time.Millisecond)
			if voter.node() != nil {
				c.Fatal("the old voter runs Raft")
			}
			if i == 120 {
				says := report.Doing(voter.Agent().Problems())
				if !strings.Contains(says, "for the standby "+left.Host.Name) || strings.Contains(says, lost[2].Host.Name) {
					c.Fatal("the voter says %q, want the standby that has not answered", says)
				}
				undo()
			}
		}
		c.stayStopped(voter)
	})
}

// The voter is cut off for minutes and then switched off, and a standby is recovered. The voter boots, and its
// network works only 12 s later. It grants nothing.
func TestStoryCutOffSoleVoterAwaitsItsStandby(t *testing.T) {
	soleVoterStory(t, func(c *Cluster, voter *Member) {
		c.Checks.blind()
		undo := c.W.Net.Isolate(voter.Host)
		time.Sleep(3 * time.Minute)
		voter.Host.PowerOff()
		c.recoverAt(c.Candidates[0])
		c.hideFrom(voter, slices.Concat(c.Candidates, c.Forwarders)...)
		voter.Host.Restart()
		for i := range 300 {
			time.Sleep(100 * time.Millisecond)
			if voter.node() != nil {
				c.Fatal("the old voter runs Raft")
			}
			if i == 120 {
				says := report.Doing(voter.Agent().Problems())
				if !strings.Contains(says, c.Candidates[0].Host.Name) || !strings.Contains(says, "admin remove") {
					c.Fatal("the voter says %q, want the recovered standby, and how to remove one", says)
				}
				undo()
			}
		}
		c.stayStopped(voter)
	})
}

// The only standby is switched off for good. It holds up an upgrade's finish until an administrator removes it.
// Then no start waits for it.
func TestStorySoleVoterRetiresItsStandby(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Wait(time.Minute, "standby", func() bool { _, standbys := c.roles(); return len(standbys) == 1 })
		voter, retired := c.Voters[0], c.Candidates[0]
		id := retired.Agent().ServerID()
		retired.Host.PowerOff()
		voter.Upgrade()
		c.WaitLeader(time.Minute)
		time.Sleep(2 * time.Minute)
		if c.finishUpgrade() {
			c.Fatal("the upgrade is finished without the standby")
		}
		c.removeServer(id)
		c.Wait(10*time.Second, "finish of the upgrade", c.finishUpgrade)
		c.Wait(10*time.Second, "newest version", func() bool { return c.version() == command.VersionNewest })
		voter.Host.PowerOff()
		voter.Host.Restart()
		c.Wait(time.Second, "voter that runs Raft", func() bool { return voter.node() != nil })
		c.WaitLeader(time.Minute)
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates, cfg.Old = 1, 1, 5 })
}

// A sole voter's drain waits for a standby that may be restarting, and ends if that stays down. It does not make the
// voter forget the standby.
func TestStorySoleVoterIsDrainedWithoutItsStandby(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Wait(time.Minute, "standby", func() bool { _, standbys := c.roles(); return len(standbys) == 1 })
		voter := c.Voters[0]
		c.Checks.blind()
		c.Candidates[0].Host.PowerOff()
		time.Sleep(30 * time.Second)
		if r := c.drain(voter); r.Ready {
			c.Fatal("the drain does not wait for the standby: %v", r)
		}
		time.Sleep(40 * time.Second)
		if r := c.drain(voter); !r.Ready {
			c.Fatal("the drain does not end: %v", r)
		}
		if _, standbys := c.roles(); len(standbys) != 1 {
			c.Fatal("the standbys are %v, want the one that is down", standbys)
		}
		voter.Agent().Sessions().CancelDrain()
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates, cfg.Forwarders = 1, 1, 0 })
}

// The wait costs nothing while the standbys answer, and 15 s if one is down.
func TestStorySoleVoterStartsWithoutItsStandby(t *testing.T) {
	soleVoterStory(t, func(c *Cluster, voter *Member) {
		restart := func(least, most time.Duration) {
			voter.Host.PowerOff()
			voter.Host.Restart()
			began := time.Now()
			c.Wait(most, "voter that runs Raft", func() bool { return voter.node() != nil })
			if waited := time.Since(began); waited < least {
				c.Fatal("the voter has waited %v, want %v", waited, least)
			}
			c.WaitLeader(time.Minute)
		}
		restart(0, time.Second)
		c.Candidates[1].Host.PowerOff()
		restart(15*time.Second, 18*time.Second)
	})
}

// A standby is down, and the voter's agent restarts. Leases of 10 s on its host survive.
func TestStorySoleVoterKeepsRunningLeases(t *testing.T) {
	const ttl = 10 * time.Second
	t.Run("session", func(t *testing.T) {
		soleVoterStory(t, func(c *Cluster, voter *Member) {
			held := c.lock(c.open(voter, "holder", ttl), "x")
			c.Candidates[0].Host.PowerOff()
			voter.Host.Crash()
			voter.Host.Restart()
			time.Sleep(3 * ttl)
			if !held.Valid() {
				c.Fatal("the holder has lost its lock")
			}
		})
	})
	t.Run("plain", func(t *testing.T) {
		soleVoterStory(t, func(c *Cluster, voter *Member) {
			got, err := c.plainAPI(voter).Acquire(context.Background(), &api.AcquireRequest{Lock: "x", Owner: "curl", TtlNanos: new(uint64(ttl))})
			c.must("acquire", err)
			c.Candidates[0].Host.PowerOff()
			voter.Host.Crash()
			voter.Host.Restart()
			time.Sleep(time.Second)
			renew := func(token uint64) error {
				ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
				defer cancel()
				_, err := c.plainAPI(voter).Renew(ctx, &api.RenewRequest{Lock: "x", Owner: "curl", Token: token})
				return err
			}
			if renew(0); voter.node() != nil {
				c.Fatal("a renewal without a token has ended the wait")
			}
			c.must("renew", renew(got.Lock.Token))
		})
	})
}

// The voter boots long after its lease has ended, and a script renews a plain lock with the token that it has saved.
func TestStorySoleVoterIgnoresALateRenewal(t *testing.T) {
	soleVoterStory(t, func(c *Cluster, voter *Member) {
		got, err := c.plainAPI(voter).Acquire(context.Background(), &api.AcquireRequest{Lock: "x", Owner: "curl", TtlNanos: new(uint64(10 * time.Second))})
		c.must("acquire", err)
		voter.Host.PowerOff()
		c.Candidates[0].Host.PowerOff()
		time.Sleep(70 * time.Second)
		voter.Host.Restart()
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
		defer cancel()
		if _, err := c.plainAPI(voter).Renew(ctx, &api.RenewRequest{Lock: "x", Owner: "curl", Token: got.Lock.Token}); err == nil || voter.node() != nil {
			c.Fatal("the renewal has ended the wait, and has the error %v", err)
		}
		c.WaitLeader(time.Minute)
	})
}
