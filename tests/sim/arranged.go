package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
)

// standbysWanted is how many standbys the leader keeps ready, if there are agents for them.
const standbysWanted = 2

// present returns the members whose hosts are not lost.
func (c *Cluster) present() []*Member {
	return slices.DeleteFunc(c.Members(), func(m *Member) bool { return m.Host.Lost() })
}

// pick returns one of the present members at random, or any member while all hosts are lost.
func (c *Cluster) pick(rng *rand.Rand, present []*Member) *Member {
	if len(present) > 0 {
		return one(rng, present)
	}
	return one(rng, c.Members())
}

// has reports whether the member's disk has the data of a Raft server.
func (m *Member) has(id consensus.ServerID) bool {
	a := m.Agent()
	return a != nil && !m.blank.Load() && a.ServerID() == string(id)
}

// configuration returns the members of Raft, as the leader knows them. It is empty if there
// is no leader.
func (c *Cluster) configuration() []consensus.Server {
	if l := c.Leader(); l != nil {
		return l.Agent().Raft().Servers()
	}
	return nil
}

// voters returns the members that vote, as far as the leader knows. Without a leader, they are
// those that founded the cluster.
func (c *Cluster) voters() (out []*Member) {
	servers := c.configuration()
	for _, m := range c.present() {
		if slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.Voter && m.has(s.ID) }) {
			out = append(out, m)
		}
	}
	if len(out) == 0 {
		return c.Voters
	}
	return out
}

// version returns the cluster's version.
func (c *Cluster) version() (version uint32) {
	if l := c.Leader(); l != nil {
		l.Inspect(func(s *fsm.State) { version = s.Version() })
	}
	return version
}

// wanted returns how many voters the cluster is to have.
func (c *Cluster) wanted() int {
	n := 0
	if l := c.Leader(); l != nil {
		l.Inspect(func(s *fsm.State) { n = int(s.Voters()) })
	}
	return cmp.Or(n, c.cfg.Voters)
}

// misarranged returns what is wrong with the Raft configuration, or "". After a while without faults
// it must have the wanted number of voters, two standbys if enough agents exist, and no Raft server on
// any other agent.
func (c *Cluster) misarranged() string {
	servers := c.configuration()
	if len(servers) == 0 {
		return "there is no leader"
	}
	voters, standbys := 0, 0
	for _, s := range servers {
		i := slices.IndexFunc(c.present(), func(m *Member) bool { return m.has(s.ID) })
		if i < 0 {
			return fmt.Sprintf("%s at %s is a member of Raft, and gone", s.ID, s.Address)
		}
		m := c.present()[i]
		node := m.node()
		if node == nil {
			return m.Host.Name + " is a member of Raft, and runs no Raft server"
		}
		// Every member must know the newest voter, or a majority that includes it may not be able to elect a
		// leader.
		if known, err := node.Servers(); err != nil || !slices.Equal(known, servers) {
			return m.Host.Name + " does not know the newest members of Raft"
		}
		if s.Address != m.Host.Addr() {
			return fmt.Sprintf("the address of %s is %s, and not %s", m.Host.Name, m.Host.Addr(), s.Address)
		}
		if s.Voter {
			voters++
		} else {
			standbys++
		}
	}
	able := 0
	for _, m := range c.present() {
		if !m.forwards() {
			able++
		}
		if m.node() != nil && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return m.has(s.ID) }) {
			return m.Host.Name + " runs a Raft server, and is no member of Raft"
		}
	}
	want := c.wanted()
	if ready := min(standbysWanted, able-want); voters != want || standbys != ready {
		return fmt.Sprintf("there are %d voters and %d standbys, and not %d and %d", voters, standbys, want, ready)
	}
	return ""
}

// arranged waits until the members of Raft are as they must be. If the time is up, it ends the
// test.
func (c *Cluster) arranged(within time.Duration) {
	wrong := ""
	for end := c.W.Now() + within; ; time.Sleep(100 * time.Millisecond) {
		if wrong = c.misarranged(); wrong == "" {
			return
		}
		if c.W.Now() > end {
			c.Fatal("the members are not in order after %v: %s; the leader says: %q", within, wrong, c.outlook())
		}
	}
}

// outlook returns the leader's planned membership changes, as raftlock status shows them.
func (c *Cluster) outlook() []string {
	if l := c.Leader(); l != nil {
		return l.Agent().Raft().Members().GetOutlook()
	}
	return nil
}

// still waits until the members and the leader have not changed for the given time. The last
// change may be that a voter moves to another zone. If changes go on, it ends the test.
func (c *Cluster) still(long time.Duration) {
	for end := c.W.Now() + repairedWithin; ; {
		before, terms := fmt.Sprint(c.configuration()), c.W.Terms()
		time.Sleep(long)
		after := fmt.Sprint(c.configuration())
		if after == before && c.W.Terms() == terms {
			return
		}
		if c.W.Now() > end {
			c.Fatal("nothing is wrong, and yet the members of Raft changed from %s to %s, with %d elections", before, after, c.W.Terms()-terms)
		}
	}
}

// finishUpgrade is what an administrator does after an upgrade: it allows the newest cluster
// version. The leader refuses while it does not know that all members have the new program.
func (c *Cluster) finishUpgrade() bool {
	l := c.Leader()
	return l != nil && l.Agent().Raft().Order(context.Background(), &linkpb.Order{Order: &linkpb.Order_FinishUpgrade{FinishUpgrade: true}}).Ok
}

// rearranges shows the checkers a change of the members that the leader on a host is about to
// make.
func (k *Checks) rearranges(leader *Host, change, server string) {
	o, all := rearranged{leader: leader, change: change}, k.c.Members()
	l := slices.IndexFunc(all, func(m *Member) bool { return m.Host == leader })
	for _, s := range all[l].Agent().Raft().Servers() {
		if id := string(s.ID); id == server {
			if change == "remove" {
				continue
			}
			s.Voter = s.Voter || change == "promote"
		}
		if !s.Voter {
			continue
		}
		o.voters++
		if slices.ContainsFunc(all, func(m *Member) bool { return m.has(s.ID) && k.w.Net.Reaches(leader, m.Host) }) {
			o.answer++
		}
	}
	k.count("members: " + change)
	k.tell(o)
}

// findOutdated tells the checkers if a member's program does not know the cluster's version.
func (k *Checks) findOutdated() {
	if k.c.version() <= k.c.cfg.Old {
		return
	}
	servers := k.c.configuration()
	for _, m := range k.c.Members() {
		if m.old.Load() && slices.ContainsFunc(servers, func(s consensus.Server) bool { return m.has(s.ID) }) {
			k.tell(outdated{m.Host})
		}
	}
}
