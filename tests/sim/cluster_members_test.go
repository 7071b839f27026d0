package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// With these methods, stories find agents by their roles, wait for them, and administer them.

// votersBut returns all voters except m.
func (c *Cluster) votersBut(m *Member) []*Member {
	return slices.DeleteFunc(slices.Clone(c.Voters), func(o *Member) bool { return o == m })
}

// otherThan returns a voter other than m.
func (c *Cluster) otherThan(m *Member) *Member { return c.votersBut(m)[0] }

func (c *Cluster) anyFollower() *Member { return one(c.W.Rand("follower"), c.votersBut(c.Leader())) }

func (c *Cluster) isVoter(m *Member) bool {
	voters, _ := c.roles()
	return voters[m.Host.Name]
}

// roles returns the names of the hosts that vote and of those that are standbys, as far as
// the leader knows. A server that no host has any more is "?".
func (c *Cluster) roles() (voters, standbys map[string]bool) {
	voters, standbys = make(map[string]bool), make(map[string]bool)
	l := c.Leader()
	if l == nil {
		return voters, standbys
	}
	for _, s := range l.Agent().Raft().Servers() {
		name := "?"
		for _, m := range c.Members() {
			if m.Agent().ServerID() == string(s.ID) {
				name = m.Host.Name
			}
		}
		if s.Voter {
			voters[name] = true
		} else {
			standbys[name] = true
		}
	}
	return voters, standbys
}

// spareVoters returns how many more voters may stop before the others are no majority.
func (c *Cluster) spareVoters() int {
	voters, up := 0, 0
	for _, s := range c.newestServers() {
		if !s.Voter {
			continue
		}
		voters++
		if slices.ContainsFunc(c.Members(), func(m *Member) bool { return m.Host.Up() && m.has(s.ID) }) {
			up++
		}
	}
	return up - (voters/2 + 1)
}

// settledLeader waits until all agents reach the leader, and returns it, its term and the other voters.
func (c *Cluster) settledLeader() (leader *Member, term uint64, others []*Member) {
	time.Sleep(2 * time.Second)
	for _, m := range c.Members() {
		c.waitReach(m, api.Reason_REASON_OK, 10*time.Second)
	}
	leader = c.Leader()
	return leader, leader.node().Term(), c.votersBut(leader)
}

// mustStillLead ends the story if there was an election.
func (c *Cluster) mustStillLead(leader *Member, term uint64) {
	if c.Leader() != leader || leader.node().Term() != term {
		c.Fatal("%s led in term %d, and is now in term %d", leader.Host, term, leader.node().Term())
	}
}

func (c *Cluster) waitLeads(within time.Duration, one ...*Member) {
	c.Wait(within, "preferred leader", func() bool { return slices.Contains(one, c.Leader()) })
}

// waitVoters waits until the cluster has so many voters, and all of them are up and have
// caught up.
func (c *Cluster) waitVoters(n int, within time.Duration) {
	c.Wait(within, fmt.Sprintf("%d voters that have caught up", n), func() bool {
		voters, _ := c.roles()
		ready := 0
		for _, m := range c.Members() {
			if voters[m.Host.Name] && m.Host.Up() && m.node() != nil && m.node().AppliedIndex() >= c.Leader().node().CommitIndex() {
				ready++
			}
		}
		return len(voters) == n && ready == n
	})
}

// waitStandbys waits until the cluster has two standbys.
func (c *Cluster) waitStandbys() {
	c.Wait(time.Minute, "two standbys", func() bool { _, standbys := c.roles(); return len(standbys) == 2 })
}

func (c *Cluster) waitReady(within time.Duration, members ...*Member) {
	for _, m := range members {
		c.Wait(within, m.Host.Name+" that is ready", m.ready)
	}
}

func (c *Cluster) waitReach(m *Member, want api.Reason, within time.Duration) {
	c.Wait(within, m.Host.Name+" reaches "+want.String(), func() bool { return m.Agent().Reach() == want })
}

// caughtUp waits until a member's server has applied what the leader has.
func (c *Cluster) caughtUp(m *Member) {
	c.Wait(time.Minute, m.Host.Name+" that has caught up", func() bool {
		n, l := m.node(), c.Leader()
		return n != nil && l != nil && n.AppliedIndex() >= l.node().CommitIndex()
	})
}

// served waits until these agents reach a leader of the cluster.
func (c *Cluster) served(clusterID string, members ...*Member) {
	for _, m := range members {
		c.Wait(time.Minute, m.Host.Name+" that reaches a leader of "+clusterID, func() bool {
			return m.Agent().ClusterID() == clusterID && m.Agent().Reach() == api.Reason_REASON_OK
		})
	}
}

// leaderless waits until no agent reaches a leader, and none leads. A new leader leads before anybody reaches it.
func (c *Cluster) leaderless() {
	c.Wait(time.Minute, "agents that have lost their leader", func() bool {
		for _, m := range c.Members() {
			if m.Host.Up() && m.Agent().Reach() == api.Reason_REASON_OK {
				return false
			}
		}
		return c.Leader() == nil
	})
}

// service returns the services of an agent, as far as status and administration need them.
func (c *Cluster) service(m *Member) *service.API {
	seen := func() (all []service.Seen) {
		for _, m := range c.Members() {
			if a := m.Agent(); a != nil {
				all = append(all, service.Seen{Name: a.Name(), ServerID: a.ServerID(), ClusterID: a.ClusterID(), Alive: m.Host.Up()})
			}
		}
		return all
	}
	return service.New(m.Agent(), service.Config{Seen: seen, Log: c.logger(m.Host)})
}

func (c *Cluster) statusAt(m *Member) *api.StatusResponse {
	s, err := c.service(m).Status(context.Background(), &api.StatusRequest{})
	c.must("status", err)
	return s
}

// statusSays ends the story unless the status at a forwarder has this verdict and this text.
func (c *Cluster) statusSays(want health.Condition, text string) {
	s, err := c.service(c.Forwarders[0]).Status(context.Background(), &api.StatusRequest{})
	c.must("status", err)
	if got := health.Of(s); got.Worst() != want || !strings.Contains(strings.Join(s.Outlook, "\n"), text) {
		c.Fatal("the status is %q with the outlook %q, want %q and %q", got, s.Outlook, want, text)
	}
}

// drain types "raftlock admin drain" on a host, once.
func (c *Cluster) drain(m *Member) *api.DrainResponse {
	admin := service.NewAdmin(service.New(m.Agent(), service.Config{Log: c.logger(m.Host)}))
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := admin.Drain(ctx, &api.DrainRequest{})
	c.must("drain "+m.Host.Name, err)
	return r
}

func (c *Cluster) transferLeader(at *Member, name string) (*api.TransferLeaderResponse, error) {
	admin := service.NewAdmin(c.service(at))
	return admin.TransferLeader(context.Background(), &api.TransferLeaderRequest{Name: name})
}
