package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus"
)

// Both followers crash, and the leader resigns before its lease ends. After their restart their logs are
// unverified, so they wait for the old leader, whose log is longer. It must not wait for them in turn.
func TestBugResignedLeaderIsNeeded(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		a := c.open(leader, "a", time.Second)
		crashAll(others)
		ctx, cancel := context.WithTimeout(context.Background(), 2*patientTimeout)
		defer cancel()
		if _, err := a.Lock(ctx, "only in the leader's log"); err == nil {
			c.Fatal("a lock was granted without a majority")
		}
		<-ctx.Done()
		restartAll(others)
		c.WaitLeader(patientElection + time.Second)
	}, func(cfg *ClusterConfig) {
		cfg.Voters = 3
		cfg.Consensus = func(cfg *consensus.Config) { setTimers(cfg, patientTimeout) }
	})
}
