package roles

import (
	"cmp"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/link/linkpb"
)

// Describe adds the results of the last membership check to a member list, for display.
func (mgr *Manager) Describe(to *linkpb.MembersAnswer) {
	mgr.mu.Lock()
	s, failed, names := mgr.last, mgr.failed, mgr.names // remember replaces the map, and never changes it
	mgr.mu.Unlock()
	to.Version, to.VersionPossible, to.Voters = s.version, s.possible, uint32(s.Voters)
	to.Outlook = Outlook(s.Situation)
	for _, line := range []string{s.remark, failed} {
		if line != "" {
			to.Outlook = append(to.Outlook, line)
		}
	}
	later := s.future().with(Voter)
	members := make(map[string]bool)
	for _, m := range to.Servers {
		members[m.ServerId] = true
		m.Stays = m.Voter && !s.Settling && has(later, Server{ID: m.ServerId})
		describe(m, s.agents[m.ServerId].Agent)
		m.Machine = cmp.Or(m.Machine, names[consensus.ServerID(m.ServerId)].machine)
		for _, known := range s.Servers {
			if known.ID == m.ServerId { // even if its agent is not connected
				m.Name, m.Zone = known.Name, known.Zone
			}
		}
	}
	to.Warnings = machineWarnings(to)
	for _, a := range s.links {
		if id := a.Server.GetId(); !members[id] {
			other := &linkpb.RaftServer{ServerId: id, Address: a.Server.GetAddress()}
			describe(other, a)
			to.Others = append(to.Others, other)
		}
	}
}

// describe copies what an agent reported about itself into m.
func describe(m *linkpb.RaftServer, a leader.Agent) {
	m.Name, m.Zone, m.Software = a.Name, a.Server.GetZone(), a.Server.GetSoftware()
	m.Machine, m.PreferLeader = a.Server.GetMachine(), a.Server.GetPreferLeader()
	m.Leaving, m.LeavingSinceNanos = a.Leaving, int64(a.LeavingSince)
}
