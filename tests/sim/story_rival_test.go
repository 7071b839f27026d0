package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// recoverAt makes a new cluster from a member's state, and returns its id.
func (c *Cluster) recoverAt(m *Member) string {
	result, err := m.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
	c.must("recover", err)
	c.served(result.ClusterID, m)
	return result.ClusterID
}

// surveysIn counts the questions about a recovery that each host asks in this time.
func (c *Cluster) surveysIn(long time.Duration) map[string]int {
	var mu sync.Mutex // guards asked
	asked := make(map[string]int)
	c.W.OnFrame(func(f *Frame) Action {
		if strings.HasPrefix(f.Kind, "ask/recovery") && !strings.HasSuffix(f.Kind, "-reply") {
			mu.Lock()
			defer mu.Unlock()
			asked[f.From]++
		}
		return Deliver
	})
	time.Sleep(long)
	c.W.OnFrame(nil)
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(asked)
}

// stayStopped ends the story unless these agents run no Raft server for a minute, and name both ways out.
func (c *Cluster) stayStopped(members ...*Member) {
	for range 60 {
		for _, m := range members {
			if m.node() != nil {
				c.Fatal("%s runs Raft in the old cluster", m.Host.Name)
			}
		}
		time.Sleep(time.Second)
	}
	for _, m := range members {
		s := c.statusAt(m)
		both := strings.Contains(s.Doing, "raftlock admin follow") && strings.Contains(s.Doing, "raftlock admin disown")
		if v := health.Of(s); !both || !s.Replaced || v.Grants() || v.Ready() {
			c.Fatal("%s says %q, with the verdict %q; want both ways from an agent that does not serve", m.Host.Name, s.Doing, v)
		}
		// Neither the watchdog nor a health check that destroys hosts may act.
		c.must("progress of "+m.Host.Name, m.Agent().Progress(context.Background()))
		if !m.Agent().Started() {
			c.Fatal("%s does not count as started", m.Host.Name)
		}
	}
}

// awaitStop waits until none of these agents runs Raft.
func (c *Cluster) awaitStop(members ...*Member) {
	c.Wait(10*time.Second, "old cluster that has stopped", func() bool {
		return !slices.ContainsFunc(members, func(m *Member) bool { return m.node() != nil })
	})
}

func (c *Cluster) disown(m *Member) {
	_, err := m.Agent().Recovery().Disown(context.Background(), false)
	c.must("disown", err)
}

func (c *Cluster) disownIsRefused(m *Member) {
	_, err := m.Agent().Recovery().Disown(context.Background(), true)
	if _, refused := errors.AsType[recovery.Refusal](err); !refused || !strings.Contains(err.Error(), "has a leader") {
		c.Fatal("disown on %s returns %v, want a refusal because the recovered cluster has a leader", m.Host.Name, err)
	}
}

// The lost voters boot before their network, and revive the old cluster. It stops when the two meet, and its holder
// loses its lock. The recovered cluster goes on, and takes the old hosts in.
func TestStoryOldClusterReturns(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		left := c.loseVoters()
		old, lost := left.Agent().ClusterID(), c.votersBut(left)
		kept := append([]*Member{left}, c.Forwarders...)
		recovered := c.recoverAt(left)
		c.served(recovered, kept...)

		undo := c.W.Net.Partition([]*Host{lost[0].Host, lost[1].Host})
		for _, m := range lost {
			c.hideFrom(m, kept...)
			m.Host.Restart()
		}
		c.served(old, lost...)
		const ttl = 10 * time.Second
		inOld, inRecovered := c.lock(c.open(lost[0], "old", ttl), "x"), c.lock(c.open(left, "recovered", ttl), "x")
		undo()
		for _, m := range lost {
			for _, other := range kept {
				c.Pool.Hide(m.Host, other.Host, false)
			}
		}
		c.awaitStop(lost...)
		time.Sleep(ttl)
		if inOld.Valid() || !inRecovered.Valid() {
			c.Fatal("the hold in the old cluster is valid: %t, and that in the recovered one: %t", inOld.Valid(), inRecovered.Valid())
		}
		c.stayStopped(lost...)
		for _, m := range kept {
			if got := m.Agent().Problems(); len(got) > 0 {
				c.Fatal("%s in the recovered cluster says %q", m.Host.Name, got)
			}
		}
		for _, m := range lost {
			_, err := m.Agent().Recovery().Follow(context.Background(), "")
			c.must("follow", err)
		}
		c.served(recovered, lost...)
	}, threeVoters)
}

// Only the old leader reaches the recovered cluster, which then vanishes. No other voter takes over, not after a power
// cut either, and not with a voter that was off during the stop.
func TestStoryOldClusterStaysStopped(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		leader := c.Leader()
		cut, undo := c.recoverByMistake()
		others := slices.DeleteFunc(c.votersBut(cut), func(m *Member) bool { return m == leader })
		for _, m := range c.Members() {
			if m != leader && m != cut {
				c.hideFrom(m, cut)
				c.W.Net.Firewall("hide the recovered cluster from "+m.Host.Name, Wall{}, func(from, to *Host) bool { return from == m.Host && to == cut.Host })
			}
		}
		away := others[0]
		away.Host.PowerOff()
		undo()
		c.awaitStop(append(others[1:], leader)...)
		c.disownIsRefused(others[1]) // it does not reach the recovered cluster itself
		cut.Host.PowerOff()
		c.stayStopped(append(others[1:], leader)...)

		leader.Host.PowerOff()
		restartAll(others)
		time.Sleep(time.Second)
		c.stayStopped(append(others, c.Forwarders...)...)
	})
}

// The old cluster is kept by one command on a host without a vote. That waits for the recovered cluster's lease, and
// the tokens continue above that one's. Voters with new disks are not stopped by it either.
func TestStoryOldClusterIsKept(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		old := c.Leader().Agent().ClusterID()
		cut, undo := c.recoverByMistake()
		voters := c.votersBut(cut)
		const ttl = 2 * time.Minute
		theirs := c.lock(c.open(cut, "recovered", ttl), "x")
		undo()
		c.awaitStop(voters...)
		c.disownIsRefused(c.Forwarders[0])

		cut.Host.PowerOff()
		began := time.Now()
		c.disown(c.Forwarders[0])
		ours := c.lock(c.open(c.Forwarders[0], "old", ttl), "x")
		if waited := time.Since(began); waited < ttl || ours.Token <= theirs.Token {
			c.Fatal("after %v the token is %d, want one above %d after %v", waited, ours.Token, theirs.Token, ttl)
		}

		spare := c.Candidates[0]
		for _, m := range voters {
			c.waitVoters(3, 5*time.Minute)
			time.Sleep(10 * time.Second)
			m.Host.PowerOff()
			m.Host.Disk.Wipe()
			m.Host.Restart()
			c.served(old, m)
			c.Wait(5*time.Minute, m.Host.Name+" that runs Raft again", func() bool { return m.node() != nil })
		}
		time.Sleep(time.Minute)
		cut.Host.Restart()
		time.Sleep(time.Minute)
		for _, m := range append(voters, spare) {
			if m.node() == nil || cut.node() != nil {
				c.Fatal("%s runs Raft: %t, and the disowned cluster: %t", m.Host.Name, m.node() != nil, cut.node() != nil)
			}
		}
		if next := c.lock(c.open(c.Forwarders[1], "later", ttl), "y"); !ours.Valid() || next.Token > ours.Token+1<<41 {
			c.Fatal("valid: %t; the tokens have gone from %d to %d, want them raised only once", ours.Valid(), ours.Token, next.Token)
		}
	}, func(cfg *ClusterConfig) {
		cfg.Voters, cfg.Candidates, cfg.ReplaceAfter = 3, 1, 30*time.Second
	})
}

// A tenant's sidecar leaves the stopped cluster for the recovered one. After a disown it returns, and loses what only
// the recovered cluster has granted.
func TestStoryTenantReturnsAfterADisown(t *testing.T) {
	for _, now := range []bool{false, true} {
		story(t, func(c *Cluster) {
			c.Checks.blind()
			const ttl = 20 * time.Second
			pod, old := c.Sidecars[0], c.Leader().Agent().ClusterID()
			app := c.open(pod, "tenant", ttl)
			c.lock(app, "lock0")
			cut, undo := c.recoverByMistake()
			voters, recovered := c.votersBut(cut), cut.Agent().ClusterID()
			undo()
			c.awaitStop(voters...)
			c.Wait(time.Minute, "sidecar in the recovered cluster", func() bool { return pod.Sidecar().ClusterID() == recovered })
			theirs := c.lock(c.open(pod, "moved", ttl), "lock1")

			cut.Host.PowerOff()
			_, err := voters[0].Agent().Recovery().Disown(context.Background(), now)
			c.must("disown", err)
			c.Wait(time.Minute, "sidecar in the old cluster", func() bool { return pod.Sidecar().ClusterID() == old })
			ours := c.lock(c.open(pod, "back", ttl), "lock1")
			time.Sleep(time.Second)
			if theirs.Valid() || ours.Token <= theirs.Token {
				c.Fatal("token %d follows %d, which is valid: %t", ours.Token, theirs.Token, theirs.Valid())
			}
		}, threeVoters, func(cfg *ClusterConfig) { cfg.Sidecars, cfg.Tenants = 1, "tenants:\n"+honestEntry(1000) })
	}
}

// After an ordinary recovery, a lost voter returns and waits for an administrator. The recovered cluster neither asks
// it anything nor reports it.
func TestStoryWaitingVoterIsNoRival(t *testing.T) {
	story(t, func(c *Cluster) {
		left := c.loseVoters()
		c.recoverAt(left)
		c.otherThan(left).Host.Restart()
		time.Sleep(10 * time.Second)
		if asked, says := c.surveysIn(time.Minute)[left.Host.Name], report.Doing(left.Agent().Problems()); asked > 0 || says != "" {
			c.Fatal("the new leader asks %d questions, and says %q; want none, and nothing", asked, says)
		}
	}, threeVoters)
}
