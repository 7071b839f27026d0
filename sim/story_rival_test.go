package sim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/local/problem"
	"github.com/raftlock/raftlock/api/health"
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

// The lost voters boot before their network, and revive the old cluster. Every agent says on which side it is, and
// goes on serving. Only the two leaders ask. When the old voters are stopped, the notice ends.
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
		undo()
		for _, m := range lost {
			for _, other := range kept {
				c.Pool.Hide(m.Host, other.Host, false)
			}
		}
		time.Sleep(20 * time.Second)

		var leaders []string
		for _, m := range c.Members() {
			want := "this host is in the recovered cluster " + recovered + ", and the old cluster " + old + " has a leader too"
			if slices.Contains(lost, m) {
				want = "this host is in the old cluster " + old + ", and the recovered cluster " + recovered + " has a leader too"
			}
			s := c.statusAt(m)
			if v := health.Of(s); !strings.Contains(s.Doing, want) || !v.Ready() || !v.Grants() || !m.Agent().Started() {
				c.Fatal("%s says %q, with the verdict %q; want %q from an agent that serves", m.Host.Name, s.Doing, v, want)
			}
			if m.Agent().Leading() {
				leaders = append(leaders, m.Host.Name)
			}
		}
		if _, err := lost[0].Agent().Recovery().Follow(context.Background(), ""); err == nil || !strings.Contains(err.Error(), "stop all agents of the old cluster") {
			c.Fatal("follow on a host of the old cluster returns %v, want the advice to stop that cluster", err)
		}
		if asked := c.surveysIn(time.Minute); !slices.Equal(slices.Sorted(maps.Keys(asked)), leaders) {
			c.Fatal("the questions by host are %v, want some from each of the leaders %v, and no others", asked, leaders)
		}

		for _, m := range lost {
			m.Host.PowerOff()
		}
		for _, m := range kept {
			c.Wait(20*time.Second, m.Host.Name+" without a problem", func() bool { return m.Agent().Problems() == problem.List{} })
		}
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}

// After an ordinary recovery, a lost voter returns and waits for an administrator. The recovered cluster neither asks
// it anything nor reports it.
func TestStoryWaitingVoterIsNoRival(t *testing.T) {
	story(t, func(c *Cluster) {
		left := c.loseVoters()
		c.recoverAt(left)
		c.otherThan(left).Host.Restart()
		time.Sleep(10 * time.Second)
		if asked, says := c.surveysIn(time.Minute)[left.Host.Name], left.Agent().Doing(); asked > 0 || says != "" {
			c.Fatal("the new leader asks %d questions, and says %q; want none, and nothing", asked, says)
		}
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}
