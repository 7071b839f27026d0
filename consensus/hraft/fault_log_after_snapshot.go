package hraft

import "github.com/hashicorp/raft"

// The fault (hashicorp/raft#205, closed, describes the same check): a follower refuses all entries
// of the next leader, and gets snapshots instead, until there is one that is newer than its log.
//
// When: the follower installed a snapshot, and the first entry that it got after that was
// never committed. The next leader has another entry there, and names the entry before
// it, which is the snapshot's last one. The library looks for that entry in the
// follower's log alone, and not in the snapshot. But the log begins only after it.
//
// The repair: when a snapshot was installed, the log begins with a mark, which has the
// index and the term of the snapshot's last entry. The mark need not have the content of
// the real entry: the snapshot has its effect, and only the index and the term are
// compared. The mark is never sent to another server in place of the real entry: to send
// it, a leader would also need the entry before it, which this log does not have.
//
// Test: TestConflictAfterASnapshot.

// markSnapshot makes the log begin with the mark for an installed snapshot. It does so
// only if the log ended before the snapshot's last index. It deletes the old entries,
// which may never have been committed.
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
