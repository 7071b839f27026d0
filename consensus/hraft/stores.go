package hraft

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// logCacheEntries is how many entries are kept in memory for followers that lag a
	// little. Together they take at most 128 MiB, because an entry has at most 256 KiB.
	logCacheEntries = 512
	// snapshotsRetained is how many snapshots are kept. There are two, because the newest
	// could turn out to be unreadable.
	snapshotsRetained = 2
	// lockTimeout is how long a second process waits for the lock on the file.
	lockTimeout = time.Second
)

// Stores are the persistent state of a Raft server. OpenStores makes them in real files.
type Stores struct {
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore

	journal *journal              // nil if these stores do not support a journal
	bolt    *raftboltdb.BoltStore // nil if the stores are in memory
	dir     string                // empty if the stores are in memory
	opened  os.FileInfo           // dir when it was opened
	needed  *neededFiles          // nil if the stores are in memory
}

// WithJournal returns stores that support a journal of 2*half bytes on disk. An existing journal is
// replayed into the log store, and stays in use.
func (s Stores) WithJournal(disk JournalDisk, half int) (*Stores, error) {
	s.journal = newJournal(logsAndStable{s.Logs, s.Stable}, disk, half)
	if err := s.journal.open(); err != nil {
		return nil, err
	}
	s.Stable = s.journal
	var err error
	s.Logs, err = raft.NewLogCache(logCacheEntries, s.journal)
	return &s, err
}

// UseJournal permanently enables the write-ahead journal. Versions without journal support must not
// open the stores afterwards. It does nothing if the journal is already on or unsupported. If it
// fails, the stores work as before.
func (s *Stores) UseJournal() error {
	if s.journal == nil {
		return nil
	}
	if s.dir != "" && !s.journal.started() {
		// A disk that was mounted there meanwhile has a journal of its own, which must not be overwritten.
		if now, err := os.Stat(s.dir); storage.Failed(err) {
			return err
		} else if err != nil || !os.SameFile(now, s.opened) {
			return fmt.Errorf("%s was deleted or replaced while the agent ran", s.dir)
		}
	}
	err := s.journal.start()
	if err == nil && s.needed != nil {
		s.needed.noteJournal(s.dir)
	}
	return err
}

// OpenStores opens the stores in dir. It creates dir and the stores if they do not exist,
// and keeps other users out of dir. It fails if another process has the stores open. It
// fails with ErrDamaged if the files do not contain the whole state, and then deletes nothing
// from them. Every write to the stores is synced.
func OpenStores(dir string, log *slog.Logger) (*Stores, error) {
	snapshots := filepath.Join(dir, "snapshots")
	for _, d := range []string{dir, snapshots} {
		if err := private(d); err != nil {
			return nil, fmt.Errorf("create or chmod the data directory: %w", err)
		}
	}
	opened, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	bolt, err := openBolt(filepath.Join(dir, "raft.db"), boltOptions())
	if err != nil {
		return nil, err
	}
	if err := removeUnfinished(dir); err != nil {
		log.Warn("an unfinished snapshot cannot be deleted", key.Error, err)
	}
	needed := &neededFiles{db: openFile(filepath.Join(dir, "raft.db"))}
	s, err := Stores{Logs: bolt, Stable: bolt, bolt: bolt, dir: dir, opened: opened, needed: needed}.
		WithJournal(journalDir(dir), journalHalf)
	if err == nil && s.journal.started() {
		needed.noteJournal(dir)
	}
	if err == nil {
		s.Snapshots, err = raft.NewFileSnapshotStoreWithLogger(dir, snapshotsRetained, newLogger(log.With(key.Component, "raft")))
	}
	if err == nil {
		s.Snapshots, err = readSnapshots(snapshots, s.Snapshots, s.Logs, log)
	}
	if err == nil {
		s.Snapshots, err = needed.noteSnapshots(snapshots, opened, s.Snapshots)
	}
	if err == nil {
		returnToJournal(dir)
		err = synced(dir)
	}
	if err != nil {
		if s != nil {
			err = errors.Join(err, s.journal.close())
		}
		if !errors.Is(err, ErrDamaged) {
			err = storage.Mark(err)
		}
		return nil, errors.Join(fmt.Errorf("open stores in %s: %w", dir, err), bolt.Close())
	}
	return s, nil
}

func boltOptions() bbolt.Options {
	return bbolt.Options{
		Timeout: lockTimeout,
		// bbolt rebuilds the free list when it opens the file. If it wrote the list at
		// each commit, the list could take a thousand times the space of the data
		// (etcd-io/bbolt#401).
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	}
}

// private creates a directory, if it does not exist, and lets only its owner enter it.
func private(dir string) error {
	if err := storage.MakeDir(dir); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700)
}

// synced fsyncs a file or a directory. Otherwise a power cut could lose a newly created file, and with
// it a vote that was already cast.
func synced(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Close closes the files, if there are any. Close the node first. Close is safe to repeat.
func (s *Stores) Close() error {
	var errs [2]error
	if s.journal != nil {
		errs[0] = s.journal.close()
	}
	if s.bolt != nil {
		errs[1] = s.bolt.Close()
	}
	if err := errors.Join(errs[:]...); err != nil {
		return fmt.Errorf("close the stores: %w", err)
	}
	return nil
}
