package hraft

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// The fault (hashicorp/raft#697, open): a follower installs the same snapshot again and
// again, for ever, and never gets the entries after it.
//
// When: the follower's log has entries that were never committed, and a leader sends a
// snapshot whose last index lies among them. According to the Raft paper (figure 13, step
// 7) the follower must then delete its log. The library leaves out that step. So the
// leader's next entry follows an entry that the follower does not have, the follower
// refuses it, and the leader sends the snapshot again.
//
// The repair: when a snapshot is stored, the entries that contradict it are deleted. raft still has
// them in its memory, so the server must restart (ErrLogConflicts). The same is done at each start,
// in case the agent crashed in between.
//
// Tests: TestLogThatASnapshotContradicts, TestLogIsRepairedAtTheStart.

// ErrLogConflicts is passed to Fatal if the log contradicted a snapshot that a leader sent. The
// entries that contradicted it were deleted. The agent must restart, and then recovers by itself.
var ErrLogConflicts = errors.New("deleted log entries that conflict with the leader's snapshot; restart the agent")

// dropConflicting truncates the log from a snapshot's last index, and returns true, if the entry
// there has a different term than the snapshot. That entry and all later ones were never committed.
func dropConflicting(logs raft.LogStore, index, term uint64) (bool, error) {
	var at raft.Log
	switch err := logs.GetLog(index, &at); {
	case errors.Is(err, raft.ErrLogNotFound):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read log entry %d to compare it with the snapshot: %w", index, err)
	case at.Term == term:
		return false, nil
	}
	last, err := logs.LastIndex()
	if err == nil {
		err = logs.DeleteRange(index, last)
	}
	return err == nil, err
}

// repairLog finishes a snapshot installation that a crash or stop interrupted (dropConflicting,
// then markSnapshot). It runs at each start. A log that already has the snapshot's last entry stays
// as it is, because lagging followers need the older entries.
func repairLog(logs raft.LogStore, snapshots raft.SnapshotStore) error {
	kept, err := snapshots.List()
	if err != nil || len(kept) == 0 {
		return err
	}
	if _, err := dropConflicting(logs, kept[0].Index, kept[0].Term); err != nil {
		return err
	}
	return markSnapshot(logs, kept[0].Index, kept[0].Term)
}
