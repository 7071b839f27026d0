package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// missPromotion stops one of three voters, drains another, and then kills the leader. It returns the voter
// that was stopped, which knows no voter that runs, and the voter that took the drained one's place.
func (c *Cluster) missPromotion() (stale, promoted *Member) {
	leader, promoted := c.Leader(), c.Candidates[0]
	stale, drained := c.votersBut(leader)[0], c.votersBut(leader)[1]
	c.Wait(time.Minute, "standby", func() bool { _, standbys := c.roles(); return len(standbys) == 1 })
	c.caughtUp(stale)
	stale.Host.Crash()
	c.Wait(time.Minute, "vote that moves", func() bool { return c.drain(drained).Ready && c.isVoter(promoted) })
	c.caughtUp(promoted)
	drained.Host.PowerOff()
	leader.Host.PowerOff()
	c.leaderless()
	return stale, promoted
}

func withOneStandby(cfg *ClusterConfig) {
	cfg.Voters, cfg.Forwarders, cfg.Candidates, cfg.ReplaceAfter = 3, 1, 1, time.Hour
}

// The voter that missed a promotion returns. It votes for the new voter, and does not wait for those that
// it knew.
func TestStoryVoterMissedAPromotion(t *testing.T) {
	story(t, func(c *Cluster) {
		stale, promoted := c.missPromotion()
		stale.Host.Restart()
		if leader := c.WaitLeader(8 * time.Second); leader != promoted {
			c.Fatal("%s leads, want %s", leader.Host.Name, promoted.Host.Name)
		}
		c.lock(c.open(stale, "app", 10*time.Second), "x")
	}, withOneStandby)
}

// A majority answers, but its requests for votes are lost. Every agent says so, also the one whose own list
// of voters is out of date. A recovery is refused, until the operator stops one of them.
func TestStoryMajorityElectsNoLeader(t *testing.T) {
	story(t, func(c *Cluster) {
		const advice = "docs/repair.md#if-a-majority-answers-but-elects-no-leader"
		stale, promoted := c.missPromotion()
		time.Sleep(time.Minute)
		if got := c.statusAt(promoted).Doing; got != "" {
			c.Fatal("without a majority, the status says %q", got)
		}
		c.cutAll("raft/RequestPreVote", nil)
		stale.Host.Restart()
		time.Sleep(10 * time.Second)
		if got := c.statusAt(promoted).Doing; got != "" {
			c.Fatal("while an election may still succeed, the status says %q", got)
		}
		time.Sleep(20 * time.Second)
		for _, m := range []*Member{stale, promoted, c.Forwarders[0]} {
			if got := c.statusAt(m).Doing; got != "2 of 3 voters answer, but elect no leader; see "+advice {
				c.Fatal("the status of %s says %q", m.Host.Name, got)
			}
		}
		look := func(m *Member) error {
			_, err := m.Agent().Recovery().Look(context.Background(), recovery.Options{})
			return err
		}
		if err := look(promoted); err == nil || !strings.Contains(err.Error(), advice) {
			c.Fatal("a recovery says %v", err)
		}
		if err := look(stale); err == nil || !strings.Contains(err.Error(), promoted.Host.Name) {
			c.Fatal("a recovery on the stale voter says %v", err)
		}
		stale.Host.Crash()
		c.must("a recovery without a majority", look(promoted))
	}, withOneStandby)
}

// On a slow disk, the stale voter needs so long that the candidate asks again on a new connection.
func TestStoryStaleVoterOnASlowDisk(t *testing.T) {
	needs.Slow(t)
	for _, sync := range []time.Duration{1500 * time.Millisecond, 2 * time.Second} {
		t.Run(sync.String(), func(t *testing.T) {
			story(t, func(c *Cluster) {
				time.Sleep(5 * time.Second)
				c.settledLeader()
				stale, _ := c.missPromotion()
				stale.Host.Restart()
				stale.Host.Disk.SetDelay(sync)
				began := c.W.Now()
				c.WaitLeader(22 * sync) // about 17 syncs, and at least 30 if the repeat is refused
				t.Logf("at %v a sync, the election took %v", sync, c.W.Now()-began)
			}, func(cfg *ClusterConfig) { *cfg = clusterOnRealDisks(3) }, withOneStandby)
		})
	}
}
