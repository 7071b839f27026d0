package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// All disks are so slow that no voter counts, so a drained leader stays. The followers can be
// drained and repaired one after another, and then the leader.
func TestStoryDrainAmongVerySlowDisks(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		for i, m := range c.Voters {
			m.Host.Disk.SetDelay(time.Duration(550+50*i) * time.Millisecond)
		}
		time.Sleep(15 * time.Second)
		c.drain(leader)
		time.Sleep(15 * time.Second)
		if r := c.drain(leader); r.Ready || !strings.Contains(strings.Join(r.Outlook, "\n"), "would delay a failover") {
			c.Fatal("the drain of the leader: %v", r)
		}
		leader.Agent().Sessions().CancelDrain()
		for _, m := range others {
			c.Wait(30*time.Second, "end of the drain", func() bool { return c.drain(m).Ready })
			m.Host.Crash()
			c.lock(a, "without-"+m.Host.Name)
			c.mustStillLead(leader, term)
			m.Host.Disk.SetDelay(0)
			m.Host.Restart()
		}
		c.Wait(30*time.Second, "end of the leader's drain", func() bool { return c.drain(leader).Ready })
	}, asShipped(3))
}

// Both followers hang in a write, and answer heartbeats beside it. That keeps the leader for a while, but it
// commits nothing, and does not take the followers for well.
func TestStoryHeartbeatsBesideAHungWrite(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		for _, m := range others {
			m.Host.Disk.Stall(time.Hour)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 1500*time.Millisecond)
		defer cancel()
		if c.plainCallers(c.Forwarders[0])(ctx, "lock", 0) {
			c.Fatal("a lock was granted")
		}
		c.mustStillLead(leader, term)
		for _, s := range leader.Agent().Raft().Members().Servers {
			if s.ServerId != leader.Agent().ServerID() && s.Counts() {
				c.Fatal("%s counts", s.ServerId)
			}
		}
	}, asShipped(3))
}

// Only a leader judges the voters' speed. Without one, an agent still names its own disk.
func TestStorySlowDiskIsNamedWithoutALeader(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, _, others := c.settledLeader()
		survivor := others[0]
		leader.Host.Crash()
		others[1].Host.Crash()
		namesDisk := func() bool {
			time.Sleep(10 * time.Second)
			members, _ := survivor.Agent().Survey(context.Background(), "")
			return slices.ContainsFunc(finding.List(members.GetFindings()).Sentences(), func(line string) bool {
				return strings.HasPrefix(line, "the disk of "+survivor.Host.Name+" is slow: a write takes 30")
			})
		}
		survivor.Host.Disk.SetDelay(300 * time.Millisecond)
		if !namesDisk() {
			c.Fatal("the slow disk is not named")
		}
		survivor.Host.Disk.SetDelay(0)
		if namesDisk() {
			c.Fatal("it is still named")
		}
	}, asShipped(3))
}

// Two fast voters split the vote. They must try again, and not wait until the slow one has stored its vote.
func TestStoryFastMajorityWaitsForNoSlowVote(t *testing.T) {
	story(t, func(c *Cluster) {
		slow, term, fast := c.settledLeader()
		slow.Host.Disk.SetDelay(1900 * time.Millisecond)
		time.Sleep(5 * time.Second) // until all disks are measured
		for _, m := range fast {
			own := m.Host.network().inc.transport
			go func() {
				_ = own.TimeoutNow(raft.ServerID(m.Agent().ServerID()), raft.ServerAddress(m.Host.Addr()), &raft.TimeoutNowRequest{
					RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
				}, new(raft.TimeoutNowResponse))
			}()
		}
		c.waitLeads(5*time.Second, fast...)
		if now := c.Leader().node().Term(); now == term+1 {
			c.Fatal("the vote did not split")
		}
	}, asShipped(3))
}

// Two voters restart on fast disks. The third has the longest log, and a disk with which it cannot win. That disk
// has been sick for a while, or falls sick just as the others return.
func TestStorySickDiskWithTheLongestLog(t *testing.T) {
	needs.Slow(t)
	for _, sync := range []time.Duration{2600 * time.Millisecond, 3500 * time.Millisecond, 4900 * time.Millisecond} {
		for _, sickFor := range []time.Duration{0, 8 * time.Second} {
			t.Run(fmt.Sprintf("%v for %v", sync, sickFor), func(t *testing.T) {
				story(t, func(c *Cluster) {
					time.Sleep(5 * time.Second)
					sick, _, others := c.settledLeader()
					load := c.lightLoad()
					crashAll(others)
					time.Sleep(time.Second)
					load.stop()
					sick.Host.Disk.SetDelay(sync)
					time.Sleep(sickFor)
					restartAll(others)
					began := c.W.Now()
					c.waitLeads(30*time.Second, others...)
					t.Logf("the election took %v", c.W.Now()-began)
				}, func(cfg *ClusterConfig) { *cfg = clusterOnRealDisks(3) })
			})
		}
	}
}
