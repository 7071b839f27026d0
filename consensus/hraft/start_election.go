package hraft

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// StartElection makes this server a candidate at once. There is no pre-vote, and the other servers
// vote even if they still know a leader. The library has no API for this, so the server sends
// itself TimeoutNow, as in a leadership transfer.
func (r *Raft) StartElection() error {
	q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.cfg.ServerID)}}
	return r.cfg.Transport.TimeoutNow(r.cfg.ServerID, r.cfg.Transport.LocalAddr(), q, new(raft.TimeoutNowResponse))
}

// SetHeartbeatTimeout changes how long this server waits for a leader before it starts an election. A
// shorter timeout applies at once. It must not be below Config.HeartbeatTimeout, and a leader must
// return to that, because the library derives the interval of its heartbeats from it.
func (r *Raft) SetHeartbeatTimeout(timeout time.Duration) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	c := r.ReloadableConfig()
	if c.HeartbeatTimeout == timeout {
		return nil
	}
	c.HeartbeatTimeout, c.ElectionTimeout = timeout, max(timeout, r.cfg.ElectionTimeout)
	return r.ReloadConfig(c)
}

// RestartElectionTimer gives a candidate another one to two election timeouts. The library has no API for
// this either. It restarts the timer if the heartbeat timeout is lowered, and the election timeout has
// changed. So both change here, by less than a microsecond.
func (r *Raft) RestartElectionTimer() error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	r.timerRestarts++
	c := r.ReloadableConfig()
	c.ElectionTimeout = max(c.HeartbeatTimeout, r.cfg.ElectionTimeout) + time.Duration(1+r.timerRestarts%100)
	raised := c
	raised.HeartbeatTimeout++
	return errors.Join(r.ReloadConfig(raised), r.ReloadConfig(c))
}
