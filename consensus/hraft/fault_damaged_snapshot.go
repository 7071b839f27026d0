package hraft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/storage"
)

// The fault (no upstream issue): a server starts with an old state, and does not notice that it has
// lost the newer entries. It could then help to elect a leader that lacks committed entries.
//
// When: its newest snapshot cannot be read. The library then takes an older one, and does
// not check whether the log has all entries in between. (If the log has none at all, this
// goes unnoticed. If it has only later ones, the library panics.) It also goes on listing
// the unreadable snapshot, if only its state is damaged, and tries to send it to
// followers.
//
// The repair: at each start all snapshots are read, and the log after the newest readable one.
// Unreadable snapshots are hidden. If the readable snapshots and the log do not contain the whole
// state, the server does not start. That is ErrDamaged, unless a snapshot may be sound, and only
// reading it has failed.
//
// Tests: TestDamagedStores, TestHalfRemovedSnapshot, and those in failed_read_test.go.

// readable is a snapshot store whose List omits unreadable snapshots.
type readable struct {
	raft.SnapshotStore
	unread map[string]bool // by id
	newest string          // the directory of the newest snapshot that could be read, or ""
}

func (r readable) List() ([]*raft.SnapshotMeta, error) {
	all, err := r.SnapshotStore.List()
	kept := slices.DeleteFunc(all, func(m *raft.SnapshotMeta) bool { return r.unread[m.ID] || !matchesName(m, m.ID) })
	if err != nil || r.newest == "" || len(kept) > 0 && kept[0].Index >= indexOf(filepath.Base(r.newest)) {
		return kept, err
	}
	// The library leaves a snapshot out if reading its meta.json fails, so find out why the newest is missing.
	text, err := os.ReadFile(filepath.Join(r.newest, "meta.json"))
	if storage.Failed(err) {
		return nil, err
	}
	if meta := new(raft.SnapshotMeta); json.Unmarshal(text, meta) == nil && meta.ID == filepath.Base(r.newest) && matchesName(meta, meta.ID) {
		kept = slices.Insert(kept, 0, meta) // the error has passed
	}
	return kept, nil
}

// startSnapshots is a snapshot store that lets a start fail if reading a snapshot fails. The library would only log
// that, and take an older snapshot.
type startSnapshots struct {
	raft.SnapshotStore
	of      *Raft
	failure error // of a read before the server runs
}

func (s *startSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.of.running.Load() != nil {
		return s.SnapshotStore.Open(id)
	}
	if s.failure != nil {
		return nil, nil, s.failure
	}
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, s.note(err)
	}
	return meta, startReader{content, s}, nil
}

func (s *startSnapshots) note(err error) error {
	if storage.Failed(err) {
		s.failure = err
	}
	return err
}

type startReader struct {
	io.ReadCloser
	of *startSnapshots
}

func (r startReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	return n, r.of.note(err)
}

// readSnapshots reads all snapshots in dir, and the log after the newest snapshot that
// can be read. That snapshot and the log together must be the whole state. If they are
// not, the error is ErrDamaged, or that of a failed read.
func readSnapshots(dir string, store raft.SnapshotStore, logs raft.LogStore, log *slog.Logger) (raft.SnapshotStore, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	r := readable{SnapshotStore: store, unread: make(map[string]bool)}
	var newest, newestUnread uint64
	var unread []error
	failures := make(map[uint64]error) // of the snapshots that may be sound, by index
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), ".tmp") { // an unfinished snapshot that a crash left
			continue
		}
		meta, content, err := store.Open(e.Name())
		if err == nil {
			_ = content.Close()
			if !matchesName(meta, e.Name()) {
				err = errors.New("meta.json does not match the snapshot's name")
			}
		}
		if err != nil {
			r.unread[e.Name()] = true
			newestUnread = max(newestUnread, indexOf(e.Name()))
			unread = append(unread, fmt.Errorf("%s cannot be read: %w", filepath.Join(dir, e.Name()), err))
			if storage.Failed(err) {
				failures[indexOf(e.Name())] = unread[len(unread)-1]
			}
			continue
		}
		if meta.Index >= newest {
			newest, r.newest = meta.Index, filepath.Join(dir, e.Name())
		}
	}
	if err := readLog(logs, newest, newestUnread > newest); err != nil {
		for index, failure := range failures {
			if index > newest { // it may have what the log lacks
				return nil, failure
			}
		}
		return nil, fmt.Errorf("%w: %w", ErrDamaged, errors.Join(append(slices.DeleteFunc(unread, storage.Failed), err)...))
	}
	for _, err := range unread {
		log.Warn("a snapshot cannot be read; another one and the log have all of it", "error", err)
	}
	return r, nil
}

// matchesName compares meta.json with a snapshot's name, because the checksum covers only the state.
func matchesName(meta *raft.SnapshotMeta, name string) bool {
	return meta.Version == 1 && strings.HasPrefix(name, fmt.Sprintf("%d-%d-", meta.Term, meta.Index))
}

// indexOf parses a snapshot's last index from its name. For a malformed name it returns MaxUint64,
// because the snapshot could have contained any entry.
func indexOf(snapshot string) uint64 {
	var term, index uint64
	if _, err := fmt.Sscanf(snapshot, "%d-%d-", &term, &index); err != nil {
		return math.MaxUint64
	}
	return index
}

// readLog checks that every entry after the snapshot's index can be read. lost means that a newer
// snapshot is unreadable. An empty log is then an error too: it was compacted into that snapshot.
func readLog(logs raft.LogStore, snapshot uint64, lost bool) error {
	last, err := logs.LastIndex()
	if err == nil && last == 0 && lost {
		err = errors.New("the log is empty")
	}
	for i := snapshot + 1; i <= last && err == nil; i++ {
		if err = logs.GetLog(i, new(raft.Log)); err != nil {
			err = fmt.Errorf("the log lacks entry %d: %w", i, err)
		}
	}
	return err
}
