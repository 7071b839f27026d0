package sim

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
)

// Only the founder's log has the first voters, and it loses its disk before the first election. The status and
// a recovery say what to do, and that works.
func TestStoryFounderLosesItsDiskBeforeTheFirstElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(New(t, setting(t, "RAFTLOCK_SEED", 1)), ClusterConfig{Voters: 3})
		defer c.Close()
		c.W.OnFrame(func(f *Frame) Action {
			if strings.HasPrefix(f.Kind, "raft/") {
				return Cut
			}
			return Deliver
		})
		c.Wait(time.Minute, "founding", func() bool {
			return !slices.ContainsFunc(c.Voters, func(m *Member) bool { return m.Agent() == nil || m.Agent().ClusterID() == "" })
		})
		founder, other := c.Voters[0], c.Voters[1]
		founder.Host.Crash()
		founder.startEmpty(false, false)
		c.W.OnFrame(nil)
		time.Sleep(time.Minute)

		for _, m := range c.Voters {
			if got := c.statusAt(m).Doing; !strings.Contains(got, "docs/repair.md#if-the-cluster-never-had-a-leader") {
				c.Fatal("the status of %s says %q", m.Host.Name, got)
			}
			if _, err := m.Agent().Recovery().Look(context.Background(), recovery.Options{}); err == nil || !strings.Contains(err.Error(), "recover --empty") {
				c.Fatal("a recovery on %s says %v", m.Host.Name, err)
			}
		}
		result, err := other.Agent().Recovery().Recover(context.Background(), recovery.Options{Empty: true, Now: true})
		c.must("recover", err)
		c.served(result.ClusterID, c.Voters...)
		c.waitVoters(3, time.Minute)
		c.lock(c.open(founder, "app", 10*time.Second), "x")
	})
}
