package hraft

import "github.com/hashicorp/raft"

// The fault (hashicorp/raft#205, closed, describes the same check): a follower refuses all entries
// of the next leader, and gets snapshots instead, until there is one that is newer than its log.
//
// When: the follower installed a snapshot, and the first entry after it was never committed. The
// next leader overwrites that entry, with the snapshot's last index as PrevLogEntry. The library
// looks for that index only in the follower's log, which starts after it, and not in the snapshot.
//
// The repair: after a snapshot is installed, the log starts with a no-op placeholder that has the
// snapshot's last index and term. Raft compares only these two. The placeholder is never
// replicated: to send it, a leader would need the preceding entry, which this log does not have.
//
// Test: TestConflictAfterASnapshot.

// markSnapshot replaces the log with one placeholder entry at the snapshot's last index and term,
// if the log ends before that index. The old entries may never have been committed.
func markSnapshot(logs raft.LogStore, index, term uint64) error {
	last, err := logs.LastIndex()
	if err != nil || last >= index || index == 1 {
		return err
	}
	if first, err := logs.FirstIndex(); err != nil {
		return err
	} else if last > 0 {
		if err := logs.DeleteRange(first, last); err != nil {
			return err
		}
	}
	return logs.StoreLog(&raft.Log{Index: index, Term: term, Type: raft.LogNoop})
}
