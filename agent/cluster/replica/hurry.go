package replica

import "github.com/raftlock/raftlock/fsm/command"

// Hurry takes the only voter of a cluster one step towards granting every kind of lock, without
// waiting for a timer: it starts the election, and then the raising of the cluster version. Call it
// until it returns true.
func (s *Server) Hurry() (done bool) {
	node, leading := s.Node(), s.leadingNow()
	if node == nil {
		return false
	}
	if leading == nil {
		_ = node.ElectIfAlone() // if it fails, Raft's timer starts the election
		return false
	}
	state := node.StaleView()
	leading.manager.Hurry() // also when the state is final: this check resumes the deferred commands
	return state.Version() == command.VersionNewest && state.Voters() != 0
}
