package sim

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// ttlOfRecovery is long enough for a holder to outlive the loss of its cluster.
const ttlOfRecovery = 10 * time.Minute

// Four of five voters are lost. The last one makes a new cluster, and the forwarders follow.
// A holder that is still alive keeps its lock, and new tokens are far above the old ones.
// When the lost voters come back, they wait until they are taken in. Then the cluster grows to
// its old size by itself. The checkers watch all the time.
func TestStoryRecover(t *testing.T) {
	story(t, func(c *Cluster) {
		holder := c.open(c.Forwarders[0], "holder", ttlOfRecovery)
		held := c.lock(holder, "x")
		left := c.loseVoters()
		old := left.Agent().ClusterID()

		result, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		if left.node() != nil {
			c.Fatal("%s still votes in the old cluster", left.Host.Name)
		}
		if len(result.Followers) != 2 || len(result.LeftBehind) != 0 {
			c.Fatal("%v follow, %v do not", result.Followers, result.LeftBehind)
		}
		c.Wait(time.Minute, "leader of the new cluster", func() bool { l := c.Leader(); return l == left && l.Agent().ClusterID() == result.ClusterID })
		other := c.open(c.Forwarders[1], "other", ttlOfRecovery)
		next := c.lock(other, "y")
		if !held.Valid() || c.token("x") != held.Token || next.Token < held.Token+1<<40 {
			c.Fatal("valid: %t, with token %d; the lock has %d, the next one %d", held.Valid(), held.Token, c.token("x"), next.Token)
		}
		c.must("unlock", held.Unlock(context.Background()))

		// The lost voters come back after all. They could make the old cluster work again.
		restartAll(c.votersBut(left))
		c.stayStopped(c.votersBut(left)...)
		for _, m := range c.votersBut(left) {
			if m == c.otherThan(left) { // the administrator first types the wrong command
				c.disownIsRefused(m)
			}
			followed, err := m.Agent().Recovery().Follow(context.Background(), "")
			if err != nil || followed != result.ClusterID || followed == old {
				c.Fatal("%s follows into %q: %v", m.Host.Name, followed, err)
			}
			c.Wait(time.Minute, m.Host.Name+" that belongs to the new cluster", func() bool {
				return m.Agent().ClusterID() == followed && report.Doing(m.Agent().Problems()) == ""
			})
		}
		c.waitVoters(5, 2*time.Minute)
		_, err = left.Agent().Recovery().Recover(context.Background(), recovery.Options{})
		var refusal recovery.Refusal
		if !errors.As(err, &refusal) {
			c.Fatal("a cluster that works is recovered: %v", err)
		}
	})
}

// The lost hosts come back together, and gossip shows them only each other. They are a majority
// of the old cluster's voters, but they do not make it work again beside the new one.
func TestStoryLostVotersFindOnlyEachOther(t *testing.T) {
	story(t, func(c *Cluster) {
		left := c.loseVoters()
		_, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		c.Wait(time.Minute, "leader of the new cluster", func() bool { return left.Agent().Leading() })
		for _, m := range c.votersBut(left) {
			c.hideFrom(m, append(c.Forwarders, left)...)
			m.Host.Restart()
		}
		for range 30 {
			time.Sleep(time.Second)
			for _, m := range c.Voters {
				if m != left && m.Agent().Leading() {
					c.Fatal("%s leads the old cluster", m.Host.Name)
				}
			}
		}
	})
}

// Two voters are left, and cannot reach each other. One of them makes a new cluster. When the
// network is whole again, an administrator wants to do the same on the other one, before gossip
// shows it the new cluster.
func TestStorySecondRecovery(t *testing.T) {
	story(t, func(c *Cluster) {
		second := c.otherThan(c.Leader())
		left := c.otherThan(second)
		c.caughtUp(left)
		time.Sleep(2 * time.Second) // the last entry is known to be committed everywhere
		c.hideFrom(second, append(c.Forwarders, left)...)
		undo := c.W.Net.Isolate(second.Host)
		for _, m := range c.Voters {
			if m != left && m != second {
				m.Host.PowerOff()
			}
		}
		c.leaderless()
		result, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		c.Wait(time.Minute, "leader of the new cluster", func() bool { return left.Agent().Leading() })
		undo()
		_, err = second.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		if refusal, ok := errors.AsType[recovery.Refusal](err); !ok || !strings.Contains(refusal.Error(), result.ClusterID) {
			c.Fatal("the cluster is recovered twice: %v", err)
		}
	})
}

// The voter that is left was cut off before the others were lost, so it does not know of the
// last lock. The lock's holder still relies on it, on a host that nobody reaches. The new
// cluster begins only when that is over.
func TestStoryRecoveryWaitsForTheLastLease(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		holder := c.open(c.Forwarders[0], "holder", time.Minute)
		leader := c.Leader()
		left := c.otherThan(leader)
		c.caughtUp(left)
		time.Sleep(2 * time.Second)
		undo := c.W.Net.Isolate(left.Host)
		held := c.lock(holder, "x")
		index := leader.node().LastIndex()
		powerOffAll(c.votersBut(left))
		undo()
		c.W.Net.Isolate(c.Forwarders[0].Host)
		c.leaderless()
		if !held.Valid() {
			c.Fatal("the holder has lost its lock already, so this story shows nothing")
		}
		doing := make(chan string, 1)
		time.AfterFunc(5*time.Second, func() { doing <- report.Doing(left.Agent().Problems()) })
		_, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{})
		c.must("recover", err)
		if says := <-doing; !strings.Contains(says, "waiting for old leases") {
			c.Fatal("meanwhile the agent says %q", says)
		}
		c.WaitLeader(time.Minute)
		next := c.lock(c.open(c.Forwarders[1], "next", time.Minute), "x")
		if held.Valid() || next.Token <= held.Token || left.node().AppliedIndex() <= index {
			c.Fatal("while the old holder's lock is valid: %t, with token %d, the next one gets %d, at index %d after %d",
				held.Valid(), held.Token, next.Token, left.node().AppliedIndex(), index)
		}
	})
}

// While the command waits, the lost voters come back for a moment, and lose their power again. Their last
// lock is not known to the voter that makes the new cluster. So the time has to begin anew.
func TestStoryLeaderWhileTheRecoveryWaits(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		holder := c.open(c.Forwarders[0], "holder", time.Minute)
		left := c.loseVoters()
		recovered := make(chan error, 1)
		go func() {
			_, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{})
			recovered <- err
		}()
		time.Sleep(10 * time.Second) // of the minute for which the command waits
		restartAll(c.votersBut(left))
		time.Sleep(20 * time.Second) // they have a leader, and left has its entries
		undo := c.W.Net.Isolate(left.Host)
		time.Sleep(5 * time.Second) // left does not lead any more, if it did
		held := c.lock(holder, "x")
		powerOffAll(c.votersBut(left))
		c.W.Net.Isolate(c.Forwarders[0].Host)
		undo()
		c.must("recover", <-recovered)
		c.WaitLeader(time.Minute)
		c.lock(c.open(c.Forwarders[1], "next", time.Minute), "x")
		if held.Valid() {
			c.Fatal("two hold the lock")
		}
	})
}

// All hosts that are left were cut off long before the others were lost. So they do not know until
// when those had a leader. The holder of a lock, on a host that nobody reaches, still relies on it.
func TestStoryRecoveryOfHostsThatWereCutOff(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		holder := c.open(c.Forwarders[0], "holder", time.Minute)
		left := c.otherThan(c.Leader())
		c.caughtUp(left)
		undo := c.W.Net.Partition([]*Host{left.Host, c.Forwarders[1].Host})
		time.Sleep(2 * time.Minute) // longer than every lease
		held := c.lock(holder, "x")
		powerOffAll(c.votersBut(left))
		c.W.Net.Isolate(c.Forwarders[0].Host)
		undo()
		c.leaderless()
		_, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{})
		c.must("recover", err)
		c.WaitLeader(time.Minute)
		c.lock(c.open(c.Forwarders[1], "next", time.Minute), "x")
		if held.Valid() {
			c.Fatal("two hold the lock")
		}
	})
}

// A backup is restored on a host with an old copy of the locks. A newer copy, on another host,
// shows that a lease lasts for long.
func TestStoryRestoreWhereTheLocksAreOld(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		newer := c.Leader()
		left := c.otherThan(newer)
		c.caughtUp(left)
		time.Sleep(2 * time.Second) // the last entry is known to be committed everywhere
		var backup bytes.Buffer
		c.must("back up", left.node().StaleView().Snapshot(&backup))
		undo := c.W.Net.Isolate(left.Host)
		held := c.lock(c.open(c.Forwarders[0], "holder", 3*time.Minute), "x")
		for _, m := range c.Voters {
			if m != left && m != newer {
				m.Host.PowerOff()
			}
		}
		c.W.Net.Isolate(c.Forwarders[0].Host)
		c.Wait(time.Minute, "leader that gives up", func() bool { return !newer.Agent().Leading() }) // it would send its log
		undo()
		c.leaderless()
		_, err := left.Agent().Recovery().Restore(context.Background(), &backup, recovery.Options{})
		c.must("restore", err)
		c.WaitLeader(5 * time.Minute)
		c.lock(c.open(c.Forwarders[1], "next", time.Minute), "x")
		if held.Valid() {
			c.Fatal("two hold the lock")
		}
	})
}

// All voters have lost their disks. One of the other hosts begins without locks. A host that
// is new, and one that still belongs to the lost cluster, belong to the new one in the end.
func TestStoryRecoverWithoutAnyDisk(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		before := c.lock(c.open(c.Forwarders[0], "before", time.Minute), "x").Token
		late := c.Forwarders[0]
		late.Host.PowerOff()
		powerOffAll(c.Voters)
		c.leaderless()
		first := c.Candidates[0]
		var refusal recovery.Refusal
		if _, err := first.Agent().Recovery().Recover(context.Background(), recovery.Options{}); !errors.As(err, &refusal) {
			c.Fatal("a cluster is recovered from nothing, unasked: %v", err)
		}
		result, err := first.Agent().Recovery().Recover(context.Background(), recovery.Options{Empty: true, Now: true})
		c.must("recover", err)
		c.Wait(time.Minute, "leader", func() bool { return first.Agent().Leading() })
		late.Host.Restart()
		fresh := c.Voters[0]
		fresh.Host.Disk.Wipe()
		fresh.Host.Restart()
		c.Wait(time.Minute, "new host that has joined", func() bool {
			return fresh.Agent().ClusterID() == result.ClusterID && fresh.Agent().Reach() == api.Reason_REASON_OK
		})
		c.Wait(time.Minute, "old host that says what to do", func() bool { return strings.Contains(report.Doing(late.Agent().Problems()), "raftlock admin follow") })
		_, err = late.Agent().Recovery().Follow(context.Background(), "")
		c.must("follow", err)
		c.Wait(time.Minute, "old host that has joined", func() bool {
			return late.Agent().ClusterID() == result.ClusterID && report.Doing(late.Agent().Problems()) == ""
		})
		if after := c.lock(c.open(late, "after", time.Minute), "x").Token; after <= before {
			c.Fatal("token %d after %d", after, before)
		}
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates = 3, 2 })
}

// All copies of the locks are lost. A process holds a lock for long, with a session or without. Only the agent
// of its host knows that, and is cut off while the command waits. So the new cluster waits for that lock.
func TestStoryEmptyClusterWaitsForKnownLocks(t *testing.T) {
	for _, plain := range []bool{false, true} {
		story(t, func(c *Cluster) {
			c.Checks.blind()
			at := c.Forwarders[0]
			var valid func() bool
			if plain {
				r, err := c.plainAPI(at).Acquire(context.Background(), plainFor("holder", 5*time.Minute, 0))
				c.must("acquire", err)
				valid = func() bool { return time.Now().UnixNano() < r.Lock.ExpiresUnixNanos }
			} else {
				valid = c.lock(c.open(at, "holder", 5*time.Minute), "x").Valid
			}
			powerOffAll(c.Voters)
			c.leaderless()
			time.AfterFunc(10*time.Second, func() { c.W.Net.Isolate(at.Host) })
			_, err := c.Candidates[0].Agent().Recovery().Recover(context.Background(), recovery.Options{Empty: true})
			c.must("recover", err)
			c.WaitLeader(time.Minute)
			c.lock(c.open(c.Candidates[0], "next", time.Minute), "x")
			if valid() {
				c.Fatal("plain: %t; two hold the lock", plain)
			}
		}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates = 3, 2 })
	}
}

// Voters of a recovered cluster come back, and the administrator wants the old cluster.
func TestStoryDisown(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		left := c.loseVoters()
		old := left.Agent().ClusterID()
		_, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		c.WaitLeader(time.Minute)
		restartAll(c.votersBut(left))
		time.Sleep(20 * time.Second)
		left.Host.PowerOff()
		for _, m := range c.votersBut(left) { // they remember it, although the new cluster is out of view
			m.Host.Restart()
		}
		time.Sleep(20 * time.Second)
		c.stayStopped(c.votersBut(left)...)
		c.disown(c.otherThan(left))
		if l := c.WaitLeader(time.Minute); l.Agent().ClusterID() != old {
			c.Fatal("the leader belongs to %s, not to %s", l.Agent().ClusterID(), old)
		}
	})
}
