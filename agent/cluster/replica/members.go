package replica

import (
	"cmp"
	"maps"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/cluster/vitals"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/finding"
)

// Members returns the Raft configuration in the form sent to other agents. A leader adds what it
// knows of each member, and what it plans.
func (s *Server) Members() *linkpb.MembersAnswer {
	l := s.leadingNow()
	if l == nil {
		return configuration(s.Node())
	}
	out := l.members()
	l.manager.Describe(out)
	out.Add(s.preferenceOutlook(l, out), l.KeptOutlook())
	if err := l.leadership.Node().UnreadableSnapshot(); err != nil {
		out.Add(finding.SnapshotUnreadable.New(finding.Values{"agent": s.cfg.Name, "error": err}))
	}
	return out
}

// BriefMembers is Members without what the roles manager adds: the names, the plan and the other agents.
func (s *Server) BriefMembers() *linkpb.MembersAnswer {
	if l := s.leadingNow(); l != nil {
		return l.members()
	}
	return configuration(s.Node())
}

func configuration(node *consensus.Node) *linkpb.MembersAnswer {
	out := &linkpb.MembersAnswer{}
	for _, m := range serversOf(node) {
		out.Servers = append(out.Servers, &linkpb.RaftServer{
			ServerId: string(m.ID), Address: m.Address, Voter: m.Voter, Silent: node.Silent(m.ID),
		})
	}
	return out
}

// members returns the Raft configuration with all the facts that linkpb.RaftServer.Counts judges.
func (l *leading) members() *linkpb.MembersAnswer {
	node, self := l.leadership.Node(), string(l.server.cfg.Consensus.ServerID)
	out := configuration(node)
	state := node.StateBytes()
	l.judge(out.Servers, state)
	most := vitals.StateMax(out.Servers)
	out.StateBytes = uint64(state)
	if most != vitals.Unlimited {
		out.StateMaxBytes = new(uint64(most))
	}
	due := l.Due()
	for _, m := range out.Servers {
		if m.ServerId == self {
			m.Unverified = false // the others verify their logs against this one
		} else if stored := l.leadership.Contact(consensus.ServerID(m.ServerId)).Has; stored < due {
			m.Behind = cmp.Or(m.Behind, l.server.changes.Index()-stored)
		}
	}
	return out
}

// verdict is what this leader last found wrong with a member. It outlasts the member's restart, which
// repairs neither a disk nor a path.
type verdict struct {
	vitals.Verdict
	cutOff bool
}

// judge adds the facts from the agents' heartbeats to the members.
func (l *leading) judge(servers []*linkpb.RaftServer, stateBytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.verdicts
	l.verdicts = make(map[string]verdict, len(servers))
	for _, m := range servers {
		m.CutOff = before[m.ServerId].cutOff // MarkTroubles leaves it until the reports are up to date
	}
	l.MarkTroubles(servers, string(l.server.cfg.Consensus.ServerID))
	for _, m := range servers {
		v := vitals.Judge(servers, m, stateBytes, before[m.ServerId].Verdict)
		l.verdicts[m.ServerId] = verdict{v, m.CutOff}
		m.Slow, m.SlowWrites, m.NoRoom = v.Slow, new(v.SlowWrites && m.Vitals != nil), v.NoRoom
		m.Silent = m.Silent && !m.Slow // what it answers during a write is no contact
	}
	maps.DeleteFunc(l.heard, func(id string, _ leader.Agent) bool {
		_, member := l.verdicts[id]
		return !member
	})
}

// memberWith returns the member with this server id, or nil.
func memberWith(members *linkpb.MembersAnswer, id consensus.ServerID) *linkpb.RaftServer {
	for _, m := range members.Servers {
		if m.ServerId == string(id) {
			return m
		}
	}
	return nil
}
