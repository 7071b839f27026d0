package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// recoverByMistake cuts a voter off, and makes a new cluster from its state. undo ends the cut.
func (c *Cluster) recoverByMistake() (cut *Member, undo func()) {
	cut = c.otherThan(c.Leader())
	c.caughtUp(cut)
	time.Sleep(2 * time.Second)
	undo = c.W.Net.Isolate(cut.Host)
	c.Wait(time.Minute, "host that knows that it is cut off", func() bool { return cut.Agent().Reach() != api.Reason_REASON_OK })
	c.recoverAt(cut)
	return cut, undo
}

// Gossip shows a cluster that was recovered by mistake, but it answers no question. The old cluster works on, also
// while its voters restart in turn, and a new host joins neither. When the new cluster is gone, the host joins the
// old one. And after a power cut the old voters go on, although they had seen the new cluster.
func TestStoryRecoveryThatWasAMistake(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		old := c.Leader().Agent().ClusterID()
		cut, _ := c.recoverByMistake()
		for _, m := range c.votersBut(cut) { // each of them sees the new cluster before it reaches its leader
			m.Host.Restart()
			c.Wait(time.Minute, m.Host.Name+" that votes again", func() bool { return m.node() != nil && m.Agent().Reach() == api.Reason_REASON_OK })
			time.Sleep(5 * time.Second)
		}

		fresh := c.Forwarders[1]
		fresh.Host.PowerOff()
		fresh.Host.Disk.Wipe()
		fresh.Host.Restart()
		time.Sleep(time.Minute)
		if a := fresh.Agent(); a.ClusterID() != "" || !strings.Contains(report.Doing(a.Problems()), "more than one cluster") {
			c.Fatal("the new host joins %q; it says %q", a.ClusterID(), report.Doing(a.Problems()))
		}

		cut.Host.PowerOff()
		c.Wait(time.Minute, "new host that has joined the old cluster", func() bool { return fresh.Agent().ClusterID() == old })
		powerOffAll(c.votersBut(cut))
		restartAll(c.votersBut(cut))
		if l := c.WaitLeader(time.Minute); l.Agent().ClusterID() != old {
			c.Fatal("the leader belongs to %s, not to %s", l.Agent().ClusterID(), old)
		}
	})
}

// The voters were really lost, and one of them comes back. While it waits for an administrator, a
// new host joins the recovered cluster.
func TestStoryNewHostBesideAWaitingVoter(t *testing.T) {
	story(t, func(c *Cluster) {
		c.Checks.blind()
		fresh := c.Forwarders[1]
		fresh.Host.PowerOff()
		fresh.Host.Disk.Wipe()
		left := c.loseVoters()
		result, err := left.Agent().Recovery().Recover(context.Background(), recovery.Options{Now: true})
		c.must("recover", err)
		c.Wait(time.Minute, "new cluster", func() bool { return left.Agent().ClusterID() == result.ClusterID && left.Agent().Leading() })
		back := c.otherThan(left)
		back.Host.Restart()
		fresh.Host.Restart()
		c.Wait(time.Minute, "new host that has joined", func() bool { return fresh.Agent().ClusterID() == result.ClusterID })
		if !strings.Contains(report.Doing(back.Agent().Problems()), "raftlock admin follow") {
			c.Fatal("%s says %q", back.Host.Name, report.Doing(back.Agent().Problems()))
		}
	})
}
