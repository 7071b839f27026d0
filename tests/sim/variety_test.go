package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus"
)

// Two founders have become standbys, and have the leader's last entry. The other voters lack it, so
// the cluster has to wait for the old leader.
func TestStandbysDoNotSpareTheWaitForThePatientVoter(t *testing.T) {
	story(t, func(c *Cluster) {
		c.settledLeader()
		c.setVoters(3)
		c.Wait(time.Minute, "three voters", func() bool { return len(c.voters()) == 3 })
		c.waitStandbys()
		leader, _, others := c.settledLeader()
		followers := slices.DeleteFunc(others, func(m *Member) bool { return !c.isVoter(m) })
		a := c.open(leader, "a", time.Second)
		crashAll(followers)
		ctx, cancel := context.WithTimeout(context.Background(), 2*patientTimeout)
		defer cancel()
		if _, err := a.Lock(ctx, "x"); err == nil {
			c.Fatal("a lock was granted without a majority")
		}
		<-ctx.Done()
		restartAll(followers)
		c.Wait(time.Second, "wait for the old leader", func() bool { return c.awaitsElectionOf(leader) })
		c.WaitLeader(patientElection + time.Second)
	}, func(cfg *ClusterConfig) {
		cfg.Consensus = func(cfg *consensus.Config) { setTimers(cfg, patientTimeout) }
	})
}
