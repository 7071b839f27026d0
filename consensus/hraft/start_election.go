package hraft

import "github.com/hashicorp/raft"

// StartElection makes this server a candidate at once. There is no pre-vote, and the other servers
// vote even if they still know a leader. The library has no API for this, so the server sends
// itself TimeoutNow, as in a leadership transfer.
func (r *Raft) StartElection() error {
	q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return r.cfg.Transport.TimeoutNow(r.cfg.ServerID, r.cfg.Transport.LocalAddr(), q, new(raft.TimeoutNowResponse))
}
