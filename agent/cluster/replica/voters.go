package replica

import (
	"cmp"
	"slices"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/agent/cluster/vitals"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
)

// voters describes this leader and the other voters for package succession.
func (l *leading) voters(members *linkpb.MembersAnswer) (self succession.Voter, others []succession.Voter) {
	cfg := &l.server.cfg
	var faster []*linkpb.RaftServer
	if own := memberWith(members, cfg.Consensus.ServerID); own != nil {
		faster = vitals.Faster(members.Servers, own)
		self.Slow, self.NoRoom = faster != nil, own.NoRoom
	}
	self.Preferred, self.Unreadable = cfg.PreferLeader, l.leadership.Node().UnreadableSnapshot() != nil
	for _, m := range members.Servers {
		if !m.Voter || m.ServerId == string(cfg.Consensus.ServerID) {
			continue
		}
		agents := l.AgentsOf(m.ServerId)
		a := l.agentOf(m.ServerId, agents)
		v := succession.Voter{
			ID: m.ServerId, Name: a.Name, Address: m.Address, Incarnation: a.Incarnation, Wait: l.PreferredWait(m.ServerId),
			NotCounted: m.WhyNotCounted(), Silent: m.Silent, Unlinked: !l.server.linked(agents), Stalled: m.Stalled,
			Leaving: a.Leaving || a.Server.GetForwarder(), Preferred: a.Server.GetPreferLeader(), LedSlowly: a.PreferredWaitNanos[m.ServerId] > 0,
			Reports: m.Vitals != nil, NoRoom: m.NoRoom, Slow: vitals.Faster(members.Servers, m) != nil, Faster: slices.Contains(faster, m),
		}
		if v.Name == "" { // NameOf reads the list of all agents
			v.Name = cmp.Or(cfg.NameOf(v.ID), v.ID)
		}
		others = append(others, v)
	}
	return self, others
}

// agentOf returns a voter's agent as it was last heard in this term, or the zero Agent. So a leader
// whose links are gone still knows who is preferred, and who is being drained.
func (l *leading) agentOf(id string, linked []leader.Agent) leader.Agent {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range linked {
		if a.LastBeat >= l.heard[id].LastBeat {
			l.heard[id] = a
		}
	}
	return l.heard[id]
}

// linked reports whether one of a voter's agents has a direct link, and has missed no heartbeat.
func (s *Server) linked(agents []leader.Agent) bool {
	now := s.cfg.Clock()
	return slices.ContainsFunc(agents, func(a leader.Agent) bool {
		return !a.Relayed && now-a.LastBeat < linkSilentAfter
	})
}

func serverOf(v succession.Voter) consensus.Server {
	return consensus.Server{ID: consensus.ServerID(v.ID), Address: v.Address, Voter: true}
}
