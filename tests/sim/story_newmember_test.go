package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Agents are drained one after another, so others take their votes. Each time two hosts crash at
// any moment: the one that leaves, and one that becomes a member. They always come back as what
// the leader wants them to be, and an application that holds a lock notices nothing.
func TestStoryMembersCrashWhileTheyChange(t *testing.T) {
	story(t, func(c *Cluster) {
		lock := c.contend(c.Forwarders[0], c.Forwarders[0])
		for after := time.Duration(0); after < 5*time.Second; after += 310 * time.Millisecond {
			c.waitStandbys()
			var leaves, comes *Member
			for _, m := range c.Members() {
				switch _, standbys := c.roles(); {
				case c.isVoter(m) && m != c.Leader():
					leaves = m
				case standbys[m.Host.Name]:
					comes = m
				}
			}
			leaves.Agent().Sessions().Leave()
			leaves.Agent().Sessions().SetTurn(true)
			time.Sleep(after)
			comes.Host.Restart()
			time.Sleep(after / 10)
			leaves.Host.Restart() // this ends the drain
			c.waitVoters(3, time.Minute)
		}
		lock.end()
	}, replacing)
}

// After all founders but one were replaced, the power fails everywhere. The new voters come back
// by themselves, although there is no leader that could tell them that they vote.
func TestStoryNewVotersComeBackTogether(t *testing.T) {
	story(t, func(c *Cluster) {
		held := c.lock(c.open(c.Forwarders[0], "app", time.Minute), "x")
		gone := c.Voters[:2]
		for _, m := range gone {
			m.Agent().Sessions().Leave()
			m.Agent().Sessions().SetTurn(true)
		}
		c.Wait(2*time.Minute, "two new voters", func() bool {
			voters, _ := c.roles()
			return len(voters) == 3 && !voters[gone[0].Host.Name] && !voters[gone[1].Host.Name]
		})
		powerOffAll(c.Members())
		for _, m := range c.Members() {
			if !slices.Contains(gone, m) {
				m.Host.Restart()
			}
		}
		c.WaitLeader(time.Minute)
		if !held.Valid() || c.token("x") != held.Token {
			c.Fatal("valid: %t; token %d, of the lock %d", held.Valid(), held.Token, c.token("x"))
		}
	}, replacing)
}

// A standby comes back with its old files. Before it has caught up, its agent answers no reads
// from them, not even those that may be out of date.
func TestStoryOldFilesAreNotRead(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Candidates[0]
		c.Wait(time.Minute, "new member", func() bool { return m.Agent().HasReplica() })
		m.Agent().Sessions().Leave()
		m.Agent().Sessions().SetTurn(true)
		c.Wait(2*time.Minute, "Raft server that stops", func() bool { return m.node() == nil })
		held := c.lock(c.open(c.Voters[0], "app", time.Minute), "x")
		c.W.OnFrame(func(f *Frame) Action {
			if f.To == m.Host.Name && (f.Kind == "raft/AppendEntries" || f.Kind == "raft/InstallSnapshot") {
				return Cut
			}
			return Deliver
		})
		m.Agent().Sessions().CancelDrain()
		c.Wait(time.Minute, "Raft server that runs", func() bool { return m.node() != nil })
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		a, err := m.Agent().ReadStale(ctx, &linkpb.Query{Stale: true, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "x"}}})
		if c.must("read", err); len(a.Locks) != 1 || a.Locks[0].Holder.GetToken() != held.Token {
			c.Fatal("reads %v", a)
		}
		c.W.OnFrame(nil)
		c.Wait(time.Minute, "replica that has caught up", m.Agent().HasReplica)
	}, replacing, func(cfg *ClusterConfig) { cfg.Candidates = 1 })
}
