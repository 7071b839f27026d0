package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
)

// The command relies on a dry run to say what a recovery waits for, and that an interrupted one has changed nothing.
func TestStoryRecoveryNamesItsLongLeases(t *testing.T) {
	story(t, func(c *Cluster) {
		c.lock(c.open(c.Forwarders[0], "slow", 2*time.Minute), "freeze")
		c.lock(c.open(c.Forwarders[1], "usual", 10*time.Second), "report")
		left := c.loseVoters()
		ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
		defer cancel()
		if _, err := left.Agent().Recovery().Recover(ctx, recovery.Options{}); err != context.DeadlineExceeded {
			c.Fatal("the interrupted recovery returns %v", err)
		}
		report, err := left.Agent().Recovery().Look(context.Background(), recovery.Options{})
		c.must("dry run", err)
		named := func(lock string) bool {
			return slices.ContainsFunc(report.LongLeases, func(l recovery.Lease) bool { return l.Lock == lock && l.Owner != "" })
		}
		if !named("freeze") || named("report") || report.LongLeases[0].TTL != 2*time.Minute {
			c.Fatal("the long leases are %+v", report.LongLeases)
		}
	})
}
