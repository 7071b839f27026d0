package replica

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// Role returns the role of this server, in the words that the status and the log use. If
// the server does not run, its agent is a forwarder.
func (s *Server) Role() string {
	node := s.Node()
	if node == nil {
		return telemetry.Forwarder
	}
	servers, err := node.Servers()
	if err != nil {
		return telemetry.Standby // the server is stopping
	}
	return roleOf(s.cfg.Consensus.ServerID, servers)
}

// roleOf returns the role of a running server: forwarder if it was removed from the
// configuration, and standby if it has not received a configuration yet.
func roleOf(self raft.ServerID, servers []consensus.Server) string {
	i := slices.IndexFunc(servers, func(s consensus.Server) bool { return s.ID == self })
	switch {
	case i >= 0 && servers[i].Voter:
		return telemetry.Voter
	case i < 0 && len(servers) > 0:
		return telemetry.Forwarder
	}
	return telemetry.Standby
}

// stateNumbers has the numbers that docs/metrics.md gives to Raft's states. A server
// that has shut down has no number.
var stateNumbers = map[raft.RaftState]int{raft.Follower: 0, raft.Candidate: 1, raft.Leader: 2}

// Measured returns the measurements of this server, or nil if it does not run.
func (s *Server) Measured() *telemetry.Raft {
	node := s.Node()
	if node == nil {
		return nil
	}
	state, ok := stateNumbers[node.State()]
	if !ok {
		return nil
	}
	return &telemetry.Raft{Term: node.Term(), CommitIndex: node.CommitIndex(), Elections: node.Elections(), State: state}
}

// Servers returns the Raft configuration. It is empty if the server does not run, or is
// stopping.
func (s *Server) Servers() []consensus.Server { return serversOf(s.Node()) }

func serversOf(node *consensus.Node) []consensus.Server {
	if node == nil {
		return nil
	}
	list, err := node.Servers()
	if err != nil {
		return nil
	}
	return list
}
