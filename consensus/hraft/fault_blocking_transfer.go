package hraft

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a leadership transfer to a host that hangs stops all commits until
// the transport's own timeout, which is 10 s.
//
// When: the last step of a transfer is the message TimeoutNow, which tells the other
// server to start an election at once. raft refuses every entry until that call has
// returned, and does not limit its time.
//
// The repair: TimeoutNow returns after one ElectionTimeout at the latest. If the message
// arrives after that, the other server starts its election all the same, which is safe.
//
// Test: TestTransferToAHungServer in package consensus.

// TimeoutNow tells a server to start an election at once.
func (t transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	type answer struct {
		raft.TimeoutNowResponse
		err error
	}
	answers := make(chan answer, 1)
	if !t.of.hooks.Go(func() {
		var got answer
		got.err = t.preVoting.TimeoutNow(id, to, q, &got.TimeoutNowResponse)
		answers <- got
	}) {
		return raft.ErrRaftShutdown
	}
	limit := t.of.cfg.ElectionTimeout
	select {
	case got := <-answers:
		*a = got.TimeoutNowResponse
		return got.err
	case <-time.After(limit):
		return fmt.Errorf("server %s did not take leadership within %v", id, limit)
	}
}
