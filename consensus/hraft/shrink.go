package hraft

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// raft.db never gets smaller while it is open, and an old data directory may have one that
// fills the disk. Shrink gives that space back. Its steps are in an order that needs hardly any free
// space, and a crash after any of them loses nothing.
//
// Tests: TestShrink in package consensus, and TestDisksThatAnOldReleaseHasFilled and
// TestDisksThatAnOldReleaseLeftWithoutAFreeBlock in package tests/processes.

const (
	// shrinkMin is the size of raft.db below which it is left alone.
	shrinkMin = 4 << 20
	// deletionBytes is the free space that bbolt needs to delete whole pages of entries.
	deletionBytes = 64 << 10
	// largeEntriesPerPage is the most that bbolt puts into one page, however large they are.
	largeEntriesPerPage = 4
)

// Machine is a state machine that knows about how large its snapshot would be.
type Machine interface {
	raft.FSM
	Bytes() int64
}

// Shrink makes raft.db smaller if it is larger than the state explains, or than the free space.
// Call it before OpenStores. After an error, the stores still have the whole state.
//
// machine returns an empty state machine. committedKey is the key in the stable store of an index
// that is known to be committed.
func Shrink(disk Disk, machine func() Machine, committedKey string, log *slog.Logger) (err error) {
	dir, path := disk.Dir, filepath.Join(disk.Dir, "raft.db")
	info, err := os.Stat(path)
	if err != nil || info.Size() < shrinkMin {
		return nil
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil { // see fault_damaged_database.go
			err = fmt.Errorf("read %s: %v", path, p)
		}
	}()
	if err := removeUnfinished(dir); err != nil {
		return err
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsRetained, newLogger(log.With(key.Component, "raft")))
	if err != nil {
		return err
	}
	if !oversized(disk, info.Size(), files) {
		return nil
	}
	borrowFromJournal(dir)
	if err := makeRoom(path); err != nil {
		return err
	}
	s := shrinking{dir: dir, path: path, files: files, machine: machine, committedKey: committedKey}
	if err = s.pass(false); err != nil { // perhaps an earlier, smaller state fits
		if err = s.pass(true); err == nil {
			err = s.pass(false)
		}
	}
	if err == nil {
		err = rewrite(path)
	}
	if after, statErr := os.Stat(path); err == nil && statErr == nil {
		log.Info("made raft.db smaller", "bytes_before", info.Size(), "bytes", after.Size())
	}
	return err
}

func oversized(disk Disk, size int64, snapshots raft.SnapshotStore) bool {
	explained := int64(fixedBytes)
	if kept, err := snapshots.List(); err == nil && len(kept) > 0 {
		explained += 2 * kept[0].Size
	}
	space, measured := disk.Space()
	return size > explained || measured && size > space.Free
}

// removeUnfinished deletes the snapshots and copies of raft.db that a crash or a full disk left
// unfinished. No other process may have the stores open.
func removeUnfinished(dir string) error {
	entries, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".tmp") {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, "snapshots", e.Name())))
		}
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(dir, "raft.db.tmp")))
}

// makeRoom returns the database's unused space to the file system: what lies behind its last page, such
// as half of a transaction that met a full disk, and its free pages.
func makeRoom(path string) error {
	if info, err := os.Stat(path); err != nil {
		return err
	} else if err := readBolt(path, info.Size()); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return viewBolt(path, func(tx *bbolt.Tx) error {
		size := int64(tx.DB().Info().PageSize)
		err := f.Truncate(tx.Size())
		for id := int64(0); id < tx.Size()/size && err == nil; id++ {
			page, failed := tx.Page(int(id))
			if err = failed; err == nil && page.Type == "free" {
				punchHole(f, id*size, size)
			}
		}
		return err
	})
}

func viewBolt(path string, f func(*bbolt.Tx) error) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	return errors.Join(db.View(f), db.Close())
}

// shrinking has what the passes of Shrink need.
type shrinking struct {
	dir, path    string
	files        raft.SnapshotStore
	machine      func() Machine
	committedKey string
}

// pass writes a snapshot, deletes the entries before it, and returns their pages to the file system.
// The snapshot has the last committed state. If smallest is true, it has the smallest state in the
// log's second half instead.
func (s shrinking) pass(smallest bool) error {
	if space, ok := SpaceOf(s.dir); ok { // the snapshot must leave this much for the deletion
		_ = os.WriteFile(s.path+".tmp", make([]byte, min(space.Free/2, deletionBytes)), 0o600)
	}
	var index uint64
	err := s.withDB(func(db *raftboltdb.BoltStore) (err error) {
		index, err = s.snapshot(db, smallest)
		return err
	})
	if err = errors.Join(err, removeUnfinished(s.dir)); err != nil {
		return err
	}
	// A deletion that ends within a page rewrites the rest of it, and large entries make large pages.
	for back := range min(index, uint64(largeEntriesPerPage)) {
		err = s.withDB(func(db *raftboltdb.BoltStore) error { return db.DeleteRange(0, index-1-back) })
		if err = errors.Join(err, makeRoom(s.path)); err == nil {
			break
		}
	}
	return err
}

func (s shrinking) withDB(f func(*raftboltdb.BoltStore) error) error {
	db, err := openBolt(s.path, boltOptions())
	if err != nil {
		return err
	}
	return errors.Join(f(db), db.Close())
}

// snapshot applies the committed part of the log to the newest snapshot, and stores the result. It
// returns the index of the newest snapshot.
func (s shrinking) snapshot(db *raftboltdb.BoltStore, smallest bool) (uint64, error) {
	files, err := readSnapshots(filepath.Join(s.dir, "snapshots"), s.files, db, slog.New(slog.DiscardHandler))
	if err != nil {
		return 0, err
	}
	machine := s.machine()
	at, err := restoreNewest(files, machine)
	if err != nil {
		return 0, err
	}
	committed, _ := db.GetUint64([]byte(s.committedKey)) // 0 if an older release stored none
	last, err := db.LastIndex()                          // later entries are in the journal
	last = min(last, committed)
	if err != nil || last <= at.Index {
		return at.Index, err
	}
	from := last
	if smallest {
		from -= (last - at.Index) / 2
	}
	var best raft.SnapshotMeta
	var state raft.FSMSnapshot
	for at.Index < last {
		var l raft.Log
		if err := db.GetLog(at.Index+1, &l); err != nil {
			return 0, err
		}
		switch at.Index, at.Term = l.Index, l.Term; l.Type {
		case raft.LogCommand:
			machine.Apply(&l)
		case raft.LogConfiguration:
			at.Configuration, at.ConfigurationIndex = raft.DecodeConfiguration(l.Data), l.Index
		}
		if at.Size = machine.Bytes(); at.Index >= from && (state == nil || at.Size <= best.Size) {
			best = at
			if state, err = machine.Snapshot(); err != nil {
				return 0, err
			}
		}
	}
	sink, err := files.Create(raft.SnapshotVersionMax, best.Index, best.Term, best.Configuration, best.ConfigurationIndex, peerEncoder{})
	if err == nil {
		err = state.Persist(sink)
	}
	return best.Index, err
}

// restoreNewest loads the newest snapshot, if there is one.
func restoreNewest(files raft.SnapshotStore, machine raft.FSM) (raft.SnapshotMeta, error) {
	kept, err := files.List()
	if err != nil || len(kept) == 0 {
		return raft.SnapshotMeta{}, err
	}
	_, content, err := files.Open(kept[0].ID)
	if err == nil {
		err = machine.Restore(content)
	}
	return *kept[0], err
}

// rewrite replaces the database by a copy without unused pages.
func rewrite(path string) error {
	from, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	options := boltOptions()
	to, err := bbolt.Open(path+".tmp", 0o600, &options)
	if err != nil {
		return err
	}
	if err := errors.Join(bbolt.Compact(to, from, appendBytesMax), to.Close()); err != nil {
		return errors.Join(err, os.Remove(path+".tmp"))
	}
	if err := os.Rename(path+".tmp", path); err != nil {
		return err
	}
	return synced(filepath.Dir(path))
}
