package hraft

import (
	"cmp"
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

	"github.com/raftlock/raftlock/telemetry/key"
)

// raft.db never gets smaller while it is open, and releases up to 0.3.0 let it grow until the disk
// was full. Shrink gives that space back. Its steps are in an order that needs hardly any free
// space, and a crash after any of them loses nothing.
//
// Tests: TestShrink in package consensus, and TestFullDisks in package sim/processes.

// shrinkMin is the size of raft.db below which it is left alone.
const shrinkMin = 4 << 20

// Machine is a state machine that knows about how large its snapshot would be.
type Machine interface {
	raft.FSM
	Bytes() int64
}

// Shrink makes raft.db smaller if it is larger than the state explains, or than the free space.
// Call it before OpenStores. After an error, the stores are as usable as before.
//
// machine returns an empty state machine. committedKey is the key in the stable store of an index
// that is known to be committed.
func Shrink(dir string, machine func() Machine, committedKey string, log *slog.Logger) (err error) {
	path := filepath.Join(dir, "raft.db")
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
	if !oversized(dir, info.Size(), files) {
		return nil
	}
	if err := trimTail(path); err != nil {
		return err
	}
	if err := releaseFreePages(path); err != nil { // the snapshot needs some room
		return err
	}
	s := shrinking{dir: dir, path: path, files: files, machine: machine, committedKey: committedKey}
	if err = s.pass(false); err != nil { // perhaps an earlier, smaller state fits
		if err = cmp.Or(removeUnfinished(dir), s.pass(true)); err == nil {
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

func oversized(dir string, size int64, snapshots raft.SnapshotStore) bool {
	explained := int64(fixedBytes)
	if kept, err := snapshots.List(); err == nil && len(kept) > 0 {
		explained += 2 * kept[0].Size
	}
	space, measured := SpaceOf(dir)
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

// trimTail cuts off what lies behind the database's last page, such as half of a transaction that
// met a full disk.
func trimTail(path string) error {
	if info, err := os.Stat(path); err != nil {
		return err
	} else if err := readBolt(path, info.Size()); err != nil {
		return err
	}
	return viewBolt(path, func(tx *bbolt.Tx) error { return os.Truncate(path, tx.Size()) })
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
	db, err := openBolt(s.path, boltOptions())
	if err != nil {
		return err
	}
	index, err := s.snapshot(db, smallest)
	if first, _ := db.FirstIndex(); err == nil && first > 0 && first < index {
		err = db.DeleteRange(first, index-1)
	}
	if err = errors.Join(err, db.Close()); err != nil {
		return err
	}
	return releaseFreePages(s.path)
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

// releaseFreePages returns the database's unused pages to the file system, where that can make holes
// in a file.
func releaseFreePages(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return viewBolt(path, func(tx *bbolt.Tx) error {
		size := int64(tx.DB().Info().PageSize)
		for id := range tx.Size() / size {
			if page, err := tx.Page(int(id)); err != nil {
				return err
			} else if page.Type == "free" {
				punchHole(f, id*size, size)
			}
		}
		return nil
	})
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
