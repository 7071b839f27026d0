package hraft

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// The fault (no upstream issue): a follower that needs a snapshot never catches up.
//
// When: the leader's newest snapshot has become unreadable since its start, or is gone. The library
// tries the same file again and again, or sends an older snapshot, which the log does not continue.
//
// The repair: the leader has the state in its memory, so it writes a new snapshot. That may not help: the
// disk may refuse it or lose it too, and the library takes none until a command follows a change of the
// members. UnreadableSnapshot then keeps returning the error, so that the caller can hand over.
//
// Tests: TestLeaderReplacesAnUnreadableSnapshot, TestSnapshotsThatStayUnreadable.

const (
	// rewritePause is the least time between two snapshots that replace unreadable ones.
	rewritePause = time.Minute
	// unreadableFor is how long a failed read counts. While a follower needs the snapshot, the library
	// tries again within 11 s.
	unreadableFor = 15 * time.Second
)

// unreadable is what a leader knows about its failures to read its newest snapshot.
type unreadable struct {
	mu        sync.Mutex // guards the rest
	err       error      // of the last read
	at        time.Time  // when that failed
	rewritten time.Time  // when a snapshot was last written because of such an error
}

// listWithNewest fails on a leader if the newest snapshot is missing. The library leaves out one whose meta.json it
// cannot read.
func (s snapshotStore) listWithNewest() ([]*raft.SnapshotMeta, error) {
	newest := s.of.compaction.newest()
	kept, err := s.SnapshotStore.List()
	if !s.of.sendsSnapshots() {
		return kept, err
	}
	if err == nil && newest > 0 && (len(kept) == 0 || kept[0].Index < newest) {
		err = fmt.Errorf("the snapshot up to entry %d is missing, or its meta.json cannot be read", newest)
	}
	if err != nil {
		s.of.noteSnapshotRead(err)
	}
	return kept, err
}

// Open reads the whole snapshot, to compare its checksum.
func (s snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		err = fmt.Errorf("snapshot %s: %w", id, err)
	}
	if s.of.sendsSnapshots() {
		s.of.noteSnapshotRead(err)
	}
	return meta, content, err
}

// sendsSnapshots reports whether a snapshot is read for a follower. Other servers read one only to restore it.
func (r *Raft) sendsSnapshots() bool {
	now := r.running.Load()
	return now != nil && now.State() == raft.Leader
}

func (r *Raft) noteSnapshotRead(err error) {
	if err != nil && r.UnreadableSnapshot() == nil {
		r.hooks.Log.Warn("this leader cannot read its snapshot from its own disk, and a follower needs it", key.Error, err)
	}
	u := &r.unreadable
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err, u.at = err, time.Now(); err != nil {
		signal(r.compaction.wake)
	}
}

// UnreadableSnapshot returns why this leader cannot read the snapshot that a follower needs, or nil.
func (r *Raft) UnreadableSnapshot() error {
	u := &r.unreadable
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.at) >= unreadableFor {
		return nil
	}
	return u.err
}

// rewriteDue reports whether to write a snapshot in place of an unreadable one. A process that lacks
// descriptors or memory writes none: the file is not to blame, and a failed write would stop the server.
func (r *Raft) rewriteDue() bool {
	err := r.UnreadableSnapshot()
	if err == nil || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
		return false
	}
	r.unreadable.mu.Lock()
	defer r.unreadable.mu.Unlock()
	return time.Since(r.unreadable.rewritten) >= rewritePause
}

func (r *Raft) noteRewritten() {
	r.hooks.Log.Info("wrote a new snapshot in place of the unreadable one")
	r.unreadable.mu.Lock()
	defer r.unreadable.mu.Unlock()
	r.unreadable.rewritten = time.Now()
}
