package sim

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
)

// All hosts seem lost. New ones found a cluster, and restore the backup while their forwarder is away. The tenant's
// sidecar and that forwarder come into the restored cluster. The lost voter returns, stops, and follows too.
func TestStoryRestoreOnNewHosts(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		old, fresh, away, pod := c.Voters[0], c.Candidates[0], c.Forwarders[0], c.Sidecars[0]
		lost := old.Agent().ClusterID()
		c.lock(c.open(pod, "tenant", time.Minute), "lock0")
		state, err := old.node().CommittedState()
		c.must("read the state", err)
		var backup bytes.Buffer
		c.must("save", state.View().Snapshot(&backup))

		powerOffAll(c.Members())
		undo := c.W.Net.Isolate(old.Host)
		c.hideFrom(old, fresh, away)
		for _, m := range []*Member{fresh, away} {
			c.hideFrom(m, old)
			m.Host.Disk.Wipe()
		}
		fresh.Host.Restart()
		away.Host.Restart()
		c.Wait(2*time.Minute, "new cluster", fresh.Agent().Leading)
		c.served(fresh.Agent().ClusterID(), away)
		time.Sleep(10 * time.Second)
		if id := pod.Sidecar().ClusterID(); id != lost {
			c.Fatal("the sidecar has joined the empty cluster %s", id)
		}
		away.Host.PowerOff()
		result, err := fresh.Agent().Recovery().Restore(context.Background(), &backup, recovery.Options{Now: true})
		c.must("restore", err)
		c.served(result.ClusterID, fresh)
		c.Wait(time.Minute, "sidecar in the restored cluster", func() bool { return pod.Sidecar().ClusterID() == result.ClusterID })

		away.Host.Restart()
		old.Host.Restart()
		c.served(lost, old)
		undo()
		c.Pool.Hide(old.Host, fresh.Host, false)
		c.Pool.Hide(fresh.Host, old.Host, false)
		c.onlyFirstGrants(fresh, old)
		for _, m := range []*Member{away, old} {
			_, err := m.Agent().Recovery().Follow(context.Background(), "")
			c.must("follow on "+m.Host.Name, err)
			c.served(result.ClusterID, m)
		}
	}, func(cfg *ClusterConfig) {
		cfg.Voters, cfg.Forwarders, cfg.Candidates = 1, 1, 1
		cfg.Sidecars, cfg.Tenants = 1, "tenants:\n"+honestEntry(1000)
		var started []string
		cfg.Agent = func(a *agent.Config) {
			if slices.Contains(started, a.Name) { // the hosts that come later may found a cluster
				a.Bootstrap.Initial = nil
			}
			started = append(started, a.Name)
		}
	})
}
