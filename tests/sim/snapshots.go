package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/hashicorp/raft"
)

// ErrNoSnapshot means that the snapshot was never closed, or that a newer one has
// replaced it.
var ErrNoSnapshot = errors.New("no such snapshot")

type snapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

// newer reports whether the snapshot may replace another one: it must be newer, or as new.
func (s *snapshot) newer(than *snapshot) bool {
	if than == nil {
		return true
	}
	a, b := s.meta, than.meta
	return a.Index > b.Index || a.Index == b.Index && a.Term >= b.Term
}

// snapshotStore is a raft.SnapshotStore of one incarnation.
type snapshotStore struct{ v *volume }

// Snapshots returns the store of raft's snapshots. It keeps only the newest one that was
// closed. An older one that is closed later does not replace it. A crash loses snapshots
// that are not closed.
func (d *Disk) Snapshots() raft.SnapshotStore { return &snapshotStore{d.current()} }

func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	id := fmt.Sprintf("%d-%d-%d", term, index, s.v.d.h.w.Now())
	return &sink{v: s.v, meta: raft.SnapshotMeta{
		Version: version, ID: id, Index: index, Term: term, Configuration: c, ConfigurationIndex: ci,
	}}, nil
}

func (s *snapshotStore) kept() *snapshot {
	s.v.d.h.w.mu.Lock()
	defer s.v.d.h.w.mu.Unlock()
	return s.v.snapshot
}

func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	kept := s.kept()
	if kept == nil {
		return nil, nil
	}
	meta := kept.meta
	return []*raft.SnapshotMeta{&meta}, nil
}

func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.v.settle(0)
	kept := s.kept()
	if kept == nil || kept.meta.ID != id {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, ErrNoSnapshot)
	}
	meta := kept.meta
	return &meta, io.NopCloser(bytes.NewReader(kept.data)), nil
}

// sink is a snapshot that is being written. Only one goroutine may use it.
type sink struct {
	v    *volume
	meta raft.SnapshotMeta
	data []byte
	done bool
}

func (k *sink) ID() string { return k.meta.ID }

func (k *sink) Write(p []byte) (int, error) {
	k.data = append(k.data, p...)
	return len(p), nil
}

func (k *sink) Cancel() error {
	k.done = true
	return nil
}

func (k *sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	k.meta.Size = int64(len(k.data))
	s := &snapshot{meta: k.meta, data: k.data}
	k.v.d.crashNow()
	return k.v.write(&write{parts: 1, syncs: syncsOfSnapshot, apply: func(v *volume, _ int) {
		if s.newer(v.snapshot) {
			v.snapshot = s
		}
	}})
}

// crashNow crashes the host if CrashInSnapshot was called. It does so a moment later,
// when the write has begun.
func (d *Disk) crashNow() {
	h, w := d.h, d.h.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if !d.snapCrash {
		return
	}
	d.snapCrash = false
	w.at(w.Now()+writeMin/2, func() {
		w.checks.disturb(0) // the fault was drawn long ago, but strikes now
		h.Crash()
		h.RestartAfter(w.RestartDelay)
	})
}

// KV is a store of small files. Each file is written as a whole, and durably.
type KV struct{ v *volume }

// KV returns the store for what an agent keeps besides raft's data: names, promises,
// cluster ids.
func (d *Disk) KV() *KV { return &KV{d.current()} }

// Load reads a file. If it does not exist, the error is fs.ErrNotExist.
func (k *KV) Load(key string) ([]byte, error) {
	k.v.settle(0)
	k.v.d.h.w.mu.Lock()
	defer k.v.d.h.w.mu.Unlock()
	value, ok := k.v.files[key]
	if !ok {
		return nil, fmt.Errorf("load %s: %w", key, fs.ErrNotExist)
	}
	return bytes.Clone(value), nil
}

// Save writes a file. After ErrIO, the file may or may not have changed. After ErrNoSpace
// and ErrDead it has not.
func (k *KV) Save(key string, value []byte) error {
	b := bytes.Clone(value)
	if err := k.v.write(&write{parts: 1, syncs: syncsOfFile, apply: func(v *volume, _ int) { v.files[key] = b }}); err != nil {
		return fmt.Errorf("save %s: %w", key, err)
	}
	return nil
}
