package replica

import (
	"context"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// Term returns this server's term and the leader that it knows. If the server is not running, the
// answer has Member set to false.
func (s *Server) Term() *linkpb.TermAnswer {
	s.mu.Lock()
	node, leading := s.node, s.leading != nil
	s.mu.Unlock()
	if node == nil {
		return &linkpb.TermAnswer{}
	}
	id, address := node.LeaderAddr()
	servers := serversOf(node)
	voters := 0
	for _, m := range servers {
		if m.Voter {
			voters++
		}
	}
	return &linkpb.TermAnswer{
		Term: node.Term(), LeaderId: string(id), LeaderAddress: address, Leading: leading, Member: true,
		Voters: uint32(voters), Standby: len(servers) > 0 && roleOf(s.cfg.Consensus.ServerID, servers) != telemetry.Voter,
	}
}

// AnswerTerm handles another agent's Term request. If q.Election is set, it adds this server's last
// log entry and, for a candidate, whether its log is verified. If q.Connect is set, it adds the
// voters to which this server cannot connect.
func (s *Server) AnswerTerm(ctx context.Context, q *linkpb.Term) *linkpb.TermAnswer {
	var unreachable []string
	if q.GetConnect() { // this takes a while, so the term is read afterwards
		unreachable = s.unreachable(ctx, s.otherVoters(s.Node()))
	}
	out, node := s.Term(), s.Node()
	out.Unreachable = unreachable
	if q.GetCandidate() != nil {
		out.Memory = memoryOf(consensus.LogUnknown) // the server may have stopped since Term
	}
	if node == nil || !q.GetElection() {
		return out
	}
	end := node.LogEnd()
	out.LogEnd = &linkpb.LogEnd{Term: end.Term, Index: end.Index}
	out.SilentIn, out.Electing, out.DiskDelayNanos = node.SilentIn(), node.Electing(), uint64(node.DiskDelay())
	if c := q.Candidate; c != nil {
		candidate := consensus.Candidate{LogEnd: consensus.LogEnd{Term: c.Term, Index: c.Index}}
		for _, m := range q.CandidateMembers {
			candidate.Members = append(candidate.Members, consensus.Server{ID: consensus.ServerID(m.ServerId), Address: m.Address, Voter: m.Voter})
		}
		out.Memory = memoryOf(node.CheckLog(ctx, candidate))
	}
	return out
}

// memoryOf returns a status as it is sent. On the wire, zero means verified, so a status that has no value there
// must not be left unset.
func memoryOf(status consensus.LogStatus) linkpb.Memory {
	for theirs, ours := range logStatuses {
		if ours == status {
			return theirs
		}
	}
	return linkpb.Memory_MEMORY_DOUBTED
}

// logStatuses maps the wire values for whether a voter has verified its log. For the value of a later release, it
// gives consensus.LogUnknown.
var logStatuses = map[linkpb.Memory]consensus.LogStatus{
	linkpb.Memory_MEMORY_WHOLE:      consensus.LogVerified,
	linkpb.Memory_MEMORY_DOUBTED:    consensus.LogSuspect,
	linkpb.Memory_MEMORY_BEST_KNOWN: consensus.LogBestKnown,
}
