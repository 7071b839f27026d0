package hraft

import "github.com/hashicorp/raft"

// StartElection makes this server a candidate at once. There is no pre-vote, and the other servers
// vote even if they still know a leader. The library has no call for this. It does it when the
// last message of a leadership transfer arrives, so this server sends that message to itself.
func (r *Raft) StartElection() error {
	q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return r.cfg.Transport.TimeoutNow(r.cfg.ServerID, r.cfg.Transport.LocalAddr(), q, new(raft.TimeoutNowResponse))
}
