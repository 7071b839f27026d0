package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// loseJoinTargets makes --join useless, and gives the agents time to remember each other.
func (c *Cluster) loseJoinTargets() {
	c.Pool.LoseJoinTargets()
	time.Sleep(3 * time.Second)
}

// The hosts in --join are gone, and then all power fails. Forwarders find the leader only by
// gossip, so they need the addresses on their disks.
func TestStoryPowerCutWithoutJoinTargets(t *testing.T) {
	story(t, func(c *Cluster) {
		id := c.Leader().Agent().ClusterID()
		c.served(id, c.Members()...)
		c.loseJoinTargets()
		powerOffAll(c.Members())
		restartAll(c.Members())
		c.served(id, c.Members()...)
		c.lock(c.open(c.Forwarders[0], "app", time.Minute), "x")
	})
}

// The hosts in --join are lost with the majority. Those that follow into the recovered cluster
// find it after their restart, and so does one that was off meanwhile.
func TestStoryRecoverWithoutJoinTargets(t *testing.T) {
	story(t, func(c *Cluster) {
		c.served(c.Leader().Agent().ClusterID(), c.Members()...)
		c.loseJoinTargets()
		follower, late := c.Forwarders[0], c.Forwarders[1]
		late.Host.PowerOff()
		left := c.loseVoters()
		result, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		c.served(result.ClusterID, left, follower)

		late.Host.Restart()
		c.Wait(time.Minute, "late host that says what to do", func() bool { return strings.Contains(report.Doing(late.Agent().Problems()), "raftlock admin follow") })
		_, err = late.Agent().Recovery().Follow(context.Background(), "")
		c.must("follow", err)
		c.served(result.ClusterID, late)
	})
}

// A forwarder starts behind a cut network. It says that it sees nobody, and advises no recovery,
// because its cluster works. When the network is back, it finds the others.
func TestStoryAgentSeesNobody(t *testing.T) {
	story(t, func(c *Cluster) {
		id, m := c.Leader().Agent().ClusterID(), c.Forwarders[0]
		c.served(id, c.Members()...)
		c.loseJoinTargets()
		undo := c.W.Net.Isolate(m.Host)
		m.Host.Restart()
		c.Wait(time.Minute, "agent that says that it sees nobody", func() bool { return strings.HasPrefix(report.Doing(m.Agent().Problems()), "sees no other agent") })
		_, err := m.Agent().Recovery().Look(context.Background(), recovery.Options{})
		if _, ok := errors.AsType[recovery.Refusal](err); !ok || strings.Contains(err.Error()+report.Doing(m.Agent().Problems()), "admin recover") {
			c.Fatal("a recovery is answered with %q, and the status is %q", err, report.Doing(m.Agent().Problems()))
		}
		undo()
		c.served(id, m)
		if doing := report.Doing(m.Agent().Problems()); doing != "" {
			c.Fatal("it still says %q", doing)
		}
	})
}

// Gossip shows a forwarder nobody, but the peer ports answer. A recovery there asks the remembered
// agents, and learns that the cluster works.
func TestStoryRecoveryAsksRememberedAgents(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Forwarders[0]
		c.served(c.Leader().Agent().ClusterID(), c.Members()...)
		c.loseJoinTargets()
		c.hideFrom(m, c.Members()...)
		m.Host.Restart()
		time.Sleep(10 * time.Second)
		if _, err := m.Agent().Recovery().Look(context.Background(), recovery.Options{Empty: true}); err == nil || !strings.Contains(err.Error(), "reaches its leader") {
			c.Fatal("a recovery is answered with %v", err)
		}
	})
}
