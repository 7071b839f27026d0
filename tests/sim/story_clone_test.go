package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// A voter's machine is cloned, and the clone is started while the voter runs. The clone must
// not run Raft. The status of each of the two names the other one. When the voter is gone,
// the clone takes its place.
func TestStoryClonedVoter(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Voters[0]
		if m == c.Leader() {
			m = c.Voters[1]
		}
		clone := c.addMember("clone")
		clone.Host.Disk.Restore(m.Host.Disk.Backup())
		clone.Host.Restart()
		clone.start()
		time.Sleep(10 * time.Second)
		if clone.node() != nil {
			c.Fatal("two agents run as one Raft server")
		}
		for one, other := range map[*Member]*Member{m: clone, clone: m} {
			s, err := c.plainAPI(one).Status(context.Background(), &api.StatusRequest{})
			c.must("status", err)
			if !strings.Contains(s.Doing, "copy of this data directory") || !strings.Contains(s.Doing, other.Host.Addr()) {
				c.Fatal("%s says %q of itself, and nothing of %s", one.Host.Name, s.Doing, other.Host.Addr())
			}
			if advice := map[*Member]string{m: "stop the other one", clone: "stop this one"}[one]; !strings.Contains(s.Doing, advice) {
				c.Fatal("%s says %q, want %q", one.Host.Name, s.Doing, advice)
			}
		}
		m.Host.PowerOff()
		c.Wait(20*time.Second, "clone that goes on as the voter", func() bool {
			n, l := clone.node(), c.Leader()
			return n != nil && l != nil && n.AppliedIndex() >= l.node().CommitIndex()
		})
		clone.Host.PowerOff()
		<-clone.done
	})
}

// Two agents were installed from one disk image before either belonged to a cluster. Each
// gets a server id of its own, and they found a cluster together with the others.
func TestStoryClonedBeforeTheFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(New(t, 1), ClusterConfig{Voters: 5})
		defer c.Close()
		c.Voters[1].Host.Disk.Restore(c.Voters[0].Host.Disk.Backup())
		c.Voters[1].Host.Restart()
		c.WaitLeader(time.Minute)
		ids := make(map[string]bool)
		for _, m := range c.Voters {
			ids[m.Agent().ServerID()] = true
		}
		if len(ids) != len(c.Voters) {
			c.Fatal("%d agents have %d server ids", len(c.Voters), len(ids))
		}
	})
}

// A machine is cloned while its agent is no member of Raft. Later the agent becomes a voter, and
// only then the clone is started. The voter goes on, also after a restart, and the clone never
// takes its place.
func TestStoryCloneFromBeforeTheVote(t *testing.T) {
	for range 3 { // which of the two agents has the higher incarnation is chance
		story(t, func(c *Cluster) {
			c.Wait(time.Minute, "two standbys", func() bool { _, standbys := c.roles(); return len(standbys) == 2 })
			_, standbys := c.roles()
			var m *Member
			for _, x := range c.Candidates {
				if standbys[x.Host.Name] {
					x.Host.PowerOff()
				} else {
					m = x
				}
			}
			backup := m.Host.Disk.Backup()
			c.otherThan(c.Leader()).Host.PowerOff()
			c.waitVoters(3, 4*replaceAfter)
			c.Wait(replaceAfter, "the removal of the dead standbys", func() bool { _, standbys := c.roles(); return len(standbys) == 0 })

			clone := c.addMember("clone")
			clone.Host.Disk.Restore(backup)
			clone.Host.Restart()
			clone.start()
			before := fmt.Sprint(c.Leader().Agent().Raft().Servers())
			for range 2 {
				time.Sleep(20 * time.Second)
				if clone.node() != nil || m.node() == nil {
					c.Fatal("the clone runs Raft: %t, the voter: %t", clone.node() != nil, m.node() != nil)
				}
				if after := fmt.Sprint(c.Leader().Agent().Raft().Servers()); after != before {
					c.Fatal("the members were %s, and are %s", before, after)
				}
				m.Host.Crash()
				m.Host.RestartAfter(3 * time.Second)
			}
			clone.Host.PowerOff()
			<-clone.done
		}, replacing)
	}
}
