package hraft

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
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
// state, the server does not start (ErrDamaged).
//
// Tests: TestDamagedStores, TestHalfRemovedSnapshot.

// readable is a snapshot store whose List omits unreadable snapshots.
type readable struct {
	raft.SnapshotStore
	unread map[string]bool // by id
}

func (r readable) List() ([]*raft.SnapshotMeta, error) {
	all, err := r.SnapshotStore.List()
	return slices.DeleteFunc(all, func(m *raft.SnapshotMeta) bool { return r.unread[m.ID] }), err
}

// readSnapshots reads all snapshots in dir, and the log after the newest snapshot that
// can be read. That snapshot and the log together must be the whole state. If they are
// not, the error is ErrDamaged.
func readSnapshots(dir string, store raft.SnapshotStore, logs raft.LogStore, log *slog.Logger) (raft.SnapshotStore, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	r := readable{store, make(map[string]bool)}
	var newest, newestUnread uint64
	var unread []error
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), ".tmp") { // an unfinished snapshot that a crash left
			continue
		}
		meta, content, err := store.Open(e.Name())
		if err == nil {
			_ = content.Close()
			// The checksum covers only the state, not meta.json, so compare meta.json
			// with the name.
			if meta.Version != 1 || !strings.HasPrefix(e.Name(), fmt.Sprintf("%d-%d-", meta.Term, meta.Index)) {
				err = errors.New("meta.json does not match the snapshot's name")
			}
		}
		if err != nil {
			r.unread[e.Name()] = true
			newestUnread = max(newestUnread, indexOf(e.Name()))
			unread = append(unread, fmt.Errorf("%s cannot be read: %w", filepath.Join(dir, e.Name()), err))
			continue
		}
		newest = max(newest, meta.Index)
	}
	if err := readLog(logs, newest, newestUnread > newest); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, errors.Join(append(unread, err)...))
	}
	for _, err := range unread {
		log.Warn("a snapshot cannot be read; another one and the log have all of it", "error", err)
	}
	return r, nil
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
