package sim

import (
	"testing"
	"testing/synctest"
	"time"
)

// story runs f in a synctest bubble on a cluster that has a leader. The cluster has five
// voters and two forwarders, unless tunes change that.
func story(t *testing.T, f func(*Cluster), tunes ...func(*ClusterConfig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg := ClusterConfig{Voters: 5, Forwarders: 2}
		for _, tune := range tunes {
			tune(&cfg)
		}
		c := NewCluster(New(t, setting(t, "RAFTLOCK_SEED", 1)), cfg)
		defer c.Close()
		c.WaitLeader(2 * time.Minute)
		f(c)
	})
}
