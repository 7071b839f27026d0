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
// Data already written can arrive even after the leader has closed the connection. The library
// installs every snapshot sent in the current term.
//
// The repair: refuse a snapshot if this server's log is already past it.
//
// Test: TestLateSnapshot, and TestStoryLateSnapshot in package sim.

// errOvertaken is returned for a snapshot that is older than this server's log.
var errOvertaken = errors.New("refused an outdated snapshot: this server's log is newer")

// isOvertaken reports whether this server's log is already past a snapshot that ends at the given
// entry. Call it on raft's main loop, so that nothing is appended or applied meanwhile.
func (r *Raft) isOvertaken(index, term uint64) bool {
	now := r.running.Load()
	switch {
	case now == nil: // raft is still starting; the leader will send the snapshot again
		return true
	case index >= now.LastIndex(): // accept even a duplicate: the leader may have missed our first response
		return false
	case index <= now.AppliedIndex():
		return true
	}
	var at raft.Log
	return r.cfg.Logs.GetLog(index, &at) == nil && at.Term == term
}
