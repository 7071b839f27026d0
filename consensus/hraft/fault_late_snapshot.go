package hraft

import (
	"errors"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a follower goes back to an old snapshot. Its state and
// its configuration are then those of the snapshot. Entries that were applied are applied
// again, if the log still has them. Until that is done, a member that was removed may
// vote and be counted.
//
// When: the network delays a snapshot, and meanwhile the leader sends it, or a newer one, again.
// This can happen even though the leader closed the connection, because closing does not take back
// what was written to it. The library installs every snapshot of its own term.
//
// The repair: a snapshot is refused if this server already has all that it covers, and
// more.
//
// Test: TestLateSnapshot, and TestStoryLateSnapshot in package sim.

// errOvertaken is the answer to a snapshot that brings nothing new.
var errOvertaken = errors.New("refused an outdated snapshot: this server's log is newer")

// isOvertaken reports whether a leader's snapshot that ends with the given entry came too
// late. It must be called on raft's main loop. While that loop is busy with the call,
// nothing is appended to the log or handed to the state machine.
func (r *Raft) isOvertaken(index, term uint64) bool {
	now := r.running.Load()
	switch {
	case now == nil: // raft is still starting; the leader will send the snapshot again
		return true
	case index >= now.LastIndex(): // nothing here is newer; the leader may have missed the answer, and needs one
		return false
	case index <= now.AppliedIndex():
		return true
	}
	var at raft.Log
	return r.cfg.Logs.GetLog(index, &at) == nil && at.Term == term
}
