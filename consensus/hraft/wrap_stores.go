package hraft

import (
	"io"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// logStore wraps raft's log store, so that a failed write stops the server (failStop).
type logStore struct {
	raft.LogStore
	of *Raft
}

func (s logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes the entries. On a leader it may return before they are written: see
// early_append.go.
func (s logStore) StoreLogs(l []*raft.Log) error {
	if s.of.refusesEntries(l) {
		return errLogFull
	}
	s.of.unwritten.wait(math.MaxUint64)
	if s.of.writeLater(l, s.store) {
		return nil
	}
	s.of.appending.Store(true)
	defer s.of.appending.Store(false)
	return s.store(l)
}

func (s logStore) store(l []*raft.Log) error {
	begin := time.Now()
	err := s.of.writes.write("store logs", func() error { return s.LogStore.StoreLogs(l) })
	s.of.warnIfSlow(time.Since(begin))
	if err == nil {
		s.of.votes.storedEntries(l)
		s.of.compaction.stored(l)
		s.of.hooks.Stored(l, begin, time.Now()) // last, because the leader's next entry may follow at once
	}
	return err
}

// slowWrite is how long a write may take before the log tells the operator.
const slowWrite = 500 * time.Millisecond

func (r *Raft) warnIfSlow(took time.Duration) {
	if took <= slowWrite {
		return
	}
	if suppressed, ok := r.slowWrites.Count(""); ok {
		r.hooks.Log.Warn("slow disk: a write to the Raft log took long", "took", took.Round(time.Millisecond), "suppressed", suppressed)
	}
}

func (s logStore) GetLog(index uint64, l *raft.Log) error {
	if s.of.unwritten.get(index, l) {
		return nil
	}
	return s.LogStore.GetLog(index, l)
}

func (s logStore) DeleteRange(low, high uint64) error {
	if err := s.refuseCut(low, high); err != nil {
		return s.of.writes.stop(err)
	}
	if first, err := s.FirstIndex(); err == nil && low <= first { // the next entries replace a deleted tail
		s.of.compaction.deleted(high)
	} else { // a follower makes room for its leader's entries, on raft's main loop
		s.of.appending.Store(true)
		defer s.of.appending.Store(false)
	}
	return s.of.writes.write("delete logs", func() error { return s.LogStore.DeleteRange(low, high) })
}

// refuseCut asks Hooks.RefuseCut before the log's tail is truncated for a leader. Compaction, which
// deletes from the head, is always allowed.
func (s logStore) refuseCut(low, high uint64) error {
	first, err := s.FirstIndex()
	if err != nil || low <= first {
		return err
	}
	if last, err := s.LastIndex(); err != nil || high < last {
		return err
	}
	return s.of.hooks.RefuseCut(low)
}

// snapshotStore wraps raft's snapshot store, so that a failed write stops the server (failStop). A
// failed Cancel does not, because nothing depends on a cancelled snapshot.
type snapshotStore struct {
	raft.SnapshotStore
	of *Raft
}

func (s snapshotStore) Create(version raft.SnapshotVersion, index, term uint64,
	configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	var sink raft.SnapshotSink
	err := s.of.writes.write("create snapshot", func() (err error) {
		sink, err = s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
		return err
	})
	if err != nil || sink == nil {
		return nil, err
	}
	return &snapshotSink{SnapshotSink: sink, of: s.of, index: index, term: term}, nil
}

// snapshotSink stores one snapshot, either received from a leader or taken locally.
type snapshotSink struct {
	raft.SnapshotSink
	of          *Raft
	index, term uint64 // of the last entry in the snapshot
	bytes       int64  // written so far
	// own says that this server took the snapshot. Snapshots that a leader sent are
	// closed on raft's main loop.
	own bool
}

func (s *snapshotSink) Write(p []byte) (n int, err error) {
	err = s.of.writes.write("write snapshot", func() error {
		n, err = s.SnapshotSink.Write(p)
		if err == nil && n < len(p) {
			err = io.ErrShortWrite
		}
		if err != nil {
			_ = s.SnapshotSink.Cancel() // failStop ends this goroutine, which would leave the file
		}
		return err
	})
	s.bytes += int64(n)
	if !s.own {
		s.of.noteInstallMoved()
	}
	return n, err
}

// Cancel also stops the server if it is a candidate: even an incomplete snapshot triggers the fault
// in fault_snapshot_for_candidate.go.
func (s *snapshotSink) Cancel() error {
	err := s.SnapshotSink.Cancel()
	if !s.own && s.of.misledBySnapshot() {
		return s.of.writes.stop(ErrSnapshotForCandidate)
	}
	return err
}

// Close refuses an outdated snapshot. Otherwise it stores the snapshot, and only then deletes
// conflicting or superseded log entries, so that a crash in between loses nothing.
func (s *snapshotSink) Close() error {
	if !s.own && (s.of.misledBySnapshot() || s.of.isOvertaken(s.index, s.term)) {
		_ = s.Cancel()
		return errOvertaken
	}
	err := s.of.writes.write("close snapshot", s.SnapshotSink.Close)
	if err != nil {
		return err
	}
	var dropped bool
	err = s.of.writes.write("truncate the log", func() (err error) {
		dropped, err = dropConflicting(s.of.cfg.Logs, s.index, s.term)
		return err
	})
	if err == nil && dropped {
		err = s.of.writes.stop(ErrLogConflicts)
	}
	if err == nil && !s.own {
		err = s.of.writes.write("reset the log after a snapshot", func() error { return markSnapshot(s.of.cfg.Logs, s.index, s.term) })
	}
	if err == nil {
		s.of.compaction.snapshotted(s.index, s.bytes)
	}
	return err
}

// ownSnapshots wraps the state machine, to flag snapshots as taken locally (snapshotSink.own), and to
// postpone them (space_probe.go).
type ownSnapshots struct {
	raft.FSM
	of *Raft
}

func (m ownSnapshots) Snapshot() (raft.FSMSnapshot, error) {
	if m.of.diskRefusesSnapshot() {
		return nil, raft.ErrNothingNewToSnapshot // any other error would be logged at each attempt
	}
	s, err := m.FSM.Snapshot()
	return ownSnapshot{s}, err
}

type ownSnapshot struct{ raft.FSMSnapshot }

func (s ownSnapshot) Persist(sink raft.SnapshotSink) error {
	if k, ok := sink.(*snapshotSink); ok {
		k.own = true
	}
	return s.FSMSnapshot.Persist(sink)
}
