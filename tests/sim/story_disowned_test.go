package sim

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// nextToken takes a new lock through this member, and returns its token.
func (c *Cluster) nextToken(m *Member) uint64 {
	name := fmt.Sprint("probe", time.Now().UnixNano())
	return c.lock(c.open(m, name, 10*time.Second), name).Token
}

func (c *Cluster) tokensAreAbove(m *Member, theirs uint64) {
	if ours := c.nextToken(m); ours <= theirs {
		c.Fatal("the token on %s is %d, want one above the other cluster's %d", m.Host.Name, ours, theirs)
	}
}

// restoreItself replaces a member's working cluster with a copy, and returns the new id.
func (c *Cluster) restoreItself(m *Member, above uint64) string {
	state, err := m.node().CommittedState()
	c.must("read the state", err)
	var backup bytes.Buffer
	c.must("save", state.View().Snapshot(&backup))
	result, err := m.Agent().Recovery().Restore(context.Background(), &backup, recovery.Options{Now: true, Above: above})
	c.must("restore", err)
	c.served(result.ClusterID, m)
	time.Sleep(10 * time.Second)
	return result.ClusterID
}

// disownedCluster leaves a kept cluster that works, and the only host of a disowned one, which is off.
func (c *Cluster) disownedCluster() (kept []*Member, cut *Member) {
	c.Checks.blind()
	cut, undo := c.recoverByMistake()
	kept = c.votersBut(cut)
	undo()
	c.awaitStop(kept...)
	cut.Host.PowerOff()
	c.disown(kept[0])
	c.served(kept[0].Agent().ClusterID(), kept...)
	return kept, cut
}

// onlyFirstGrants lets two clusters meet. It ends the story unless the first then works, and the second has stopped.
func (c *Cluster) onlyFirstGrants(first, second *Member) {
	time.Sleep(20 * time.Second)
	if first.node() == nil || second.node() != nil {
		c.Fatal("%s runs Raft: %t, and %s: %t; want only the first", first.Host.Name, first.node() != nil, second.Host.Name, second.node() != nil)
	}
	if says := report.Doing(second.Agent().Problems()); !strings.Contains(says, "raftlock admin disown") || !c.statusAt(second).Replaced {
		c.Fatal("%s says %q, want the ways out", second.Host.Name, says)
	}
	c.nextToken(first)
}

// A disowned cluster that is started again stops. The administrator can still choose it, and then the other one stops.
func TestStoryDisownedClusterStops(t *testing.T) {
	story(t, func(c *Cluster) {
		kept, cut := c.disownedCluster()
		cut.Host.Restart()
		c.onlyFirstGrants(kept[0], cut)
		c.disownIsRefused(cut)
		disowned := cut.Agent().ClusterID()
		theirs := c.nextToken(kept[0])

		powerOffAll(kept)
		cut.Host.Restart()
		time.Sleep(20 * time.Second)
		if cut.node() != nil {
			c.Fatal("a restart has ended the stop")
		}
		c.disown(cut)
		c.served(disowned, cut)
		c.tokensAreAbove(cut, theirs)
		restartAll(kept)
		c.onlyFirstGrants(cut, kept[0])
	}, threeVoters)
}

func TestStoryRestoreKeepsADisown(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		cut, undo := c.recoverByMistake()
		c.restoreItself(cut, 0) // its id now shows more recoveries than the kept cluster's will
		kept := c.votersBut(cut)
		undo()
		c.awaitStop(kept...)
		cut.Host.PowerOff()
		c.disown(kept[0])
		time.Sleep(3 * time.Minute) // a spare host takes the lost vote
		c.restoreItself(kept[0], 0)
		cut.Host.Restart()
		c.onlyFirstGrants(kept[0], cut)
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates, cfg.ReplaceAfter = 3, 1, 30*time.Second })
}

// Only gossip has shown the disowned cluster. Its id says how often it was recovered. What --above has added is
// known only when it runs again.
func TestStoryDisownOfAClusterThatNeverAnswered(t *testing.T) {
	for name, above := range map[string]uint64{"three recoveries": 0, "above": 5e15} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				c.Checks.blind()
				cut, undo := c.recoverByMistake()
				c.restoreItself(cut, 0)
				c.restoreItself(cut, above)
				kept, theirs := c.votersBut(cut)[0], c.nextToken(cut)
				c.disown(kept)
				cut.Host.PowerOff()
				undo()
				time.Sleep(5 * time.Second)
				if above > 0 {
					cut.Host.Restart()
					time.Sleep(20 * time.Second)
				}
				c.tokensAreAbove(kept, theirs)
			}, threeVoters)
		})
	}
}

// A disowned cluster is recovered again before it meets the kept one. That is a new recovery, which needs a new disown.
func TestStoryDisownedClusterIsRecoveredAgain(t *testing.T) {
	story(t, func(c *Cluster) {
		kept, cut := c.disownedCluster()
		before := c.nextToken(kept[0])
		undo := c.W.Net.Isolate(cut.Host)
		cut.Host.Restart()
		c.Wait(time.Minute, "leader of the disowned cluster", func() bool { return cut.Agent() != nil && cut.Agent().Leading() })
		c.restoreItself(cut, 0)
		undo()
		c.onlyFirstGrants(cut, kept[0])
		c.tokensAreAbove(cut, before)

		theirs := c.nextToken(cut)
		cut.Host.PowerOff()
		c.disown(kept[0])
		c.served(kept[0].Agent().ClusterID(), kept...)
		c.tokensAreAbove(kept[0], theirs)
	}, threeVoters)
}

// The kept cluster is restored, so its tokens are above those of a disowned one that is recovered again. That one
// stops it all the same, and must then raise its own tokens.
func TestStoryDisownedClusterIsRecoveredWithLowerTokens(t *testing.T) {
	story(t, func(c *Cluster) {
		kept, cut := c.disownedCluster()
		time.Sleep(3 * time.Minute) // a spare host takes the lost vote
		c.restoreItself(kept[0], 0)
		theirs := c.nextToken(kept[0])
		undo := c.W.Net.Isolate(cut.Host)
		cut.Host.Restart()
		time.Sleep(20 * time.Second)
		c.restoreItself(cut, 0)
		undo()
		c.onlyFirstGrants(cut, kept[0])
		c.tokensAreAbove(cut, theirs)
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Candidates, cfg.ReplaceAfter = 3, 1, 30*time.Second })
}

// One cluster is recovered twice. One result stops, and the other has the higher tokens, whichever is older.
func TestStoryTwoRecoveriesMeet(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		first, second := c.Voters[0], c.Voters[1]
		time.Sleep(5 * time.Second)
		for _, m := range c.Members() {
			for _, other := range c.Members() {
				c.Pool.Hide(m.Host, other.Host, m != other)
			}
		}
		undoFirst, undoSecond := c.W.Net.Isolate(first.Host), c.W.Net.Isolate(second.Host)
		c.leaderless()
		c.recoverAt(first)
		time.Sleep(10 * time.Second)
		c.recoverAt(second)
		if first.Agent().ClusterID() > second.Agent().ClusterID() {
			first, second = second, first
		}
		theirs := c.nextToken(first)
		undoFirst()
		undoSecond()
		c.Pool.Hide(first.Host, second.Host, false)
		c.Pool.Hide(second.Host, first.Host, false)
		c.onlyFirstGrants(second, first)
		c.tokensAreAbove(second, theirs)
	}, threeVoters)
}
