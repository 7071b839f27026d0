package hraft

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// storesOf creates a directory with a log and two snapshots. The log goes from entry
// first to entry 40. The snapshots end at entries 10 and 20.
func storesOf(t *testing.T, first uint64) (dir string) {
	t.Helper()
	dir = t.TempDir()
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	_, trans := raft.NewInmemTransport("")
	for i := uint64(1); i <= 40; i++ {
		err = errors.Join(err, s.Logs.StoreLog(&raft.Log{Index: i, Term: 1, Data: make([]byte, 1000)}))
		if i == 10 || i == 20 {
			sink, failed := s.Snapshots.Create(1, i, 1, raft.Configuration{}, 1, trans)
			if failed != nil {
				t.Fatal(failed)
			}
			_, failed = sink.Write([]byte("state"))
			err = errors.Join(err, failed, sink.Close())
		}
	}
	if first > 1 {
		err = errors.Join(err, s.Logs.DeleteRange(1, first-1))
	}
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// overwrite writes the given text into all files that match, at the given position. If
// the text is empty, it cuts the files off there.
func overwrite(t *testing.T, pattern string, at int64, with string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no %s: %v", pattern, err)
	}
	for _, path := range paths {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err == nil && with == "" {
			err = f.Truncate(at)
		} else if err == nil {
			_, err = f.WriteAt([]byte(with), at)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDamagedStores: if the disk has damaged a server's file, either the error names the
// file, or the other files make up for the damage. The damage must never end the process
// or remove entries.
func TestDamagedStores(t *testing.T) {
	const newest, all = "snapshots/1-20-*/", "snapshots/*/"
	for _, test := range []struct {
		name   string
		first  uint64 // the log's first entry
		file   string
		at     int64
		with   string // empty: the file is cut off there
		names  string // must be in the error; empty: the stores open
		newest uint64 // if the stores open: the last entry of the newest snapshot
	}{
		{"nothing", 15, "raft.db", 1 << 20, "", "", 20},
		{"newest snapshot, and the log has it", 11, newest + "state.bin", 1, "x", "", 10},
		{"newest snapshot, and the log lacks it", 12, newest + "state.bin", 1, "x", "/snapshots/1-20-", 0},
		{"newest snapshot cut off", 12, newest + "state.bin", 2, "", "/snapshots/1-20-", 0},
		{"newest snapshot's description", 12, newest + "meta.json", 0, "", "/snapshots/1-20-", 0},
		{"its description, and the log has it", 11, newest + "meta.json", 3, "xx", "", 10},
		{"its index", 12, newest + "meta.json", int64(strings.Index(`{"Version":1,"ID":"1-20-1797534194899","Index":20`, ":20") + 1), "3", "/snapshots/1-20-", 0},
		{"all snapshots, and the log is whole", 1, all + "state.bin", 1, "x", "", 0},
		{"all snapshots", 2, all + "meta.json", 0, "", "/snapshots/1-10-", 0},
		{"database cut off", 15, "raft.db", 20000, "", "raft.db", 0},
		{"database cut off in its first page", 15, "raft.db", 100, "", "raft.db", 0},
		{"database overwritten", 15, "raft.db", 3 * 4096, strings.Repeat("garbage!", 4096), "raft.db", 0},
		{"database of another kind", 15, "raft.db", 0, strings.Repeat("garbage!", 4096), "raft.db", 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := storesOf(t, test.first)
			overwrite(t, filepath.Join(dir, test.file), test.at, test.with)
			for range 2 { // twice, because a supervisor starts the agent again
				s, err := OpenStores(dir, testLog())
				if test.names != "" {
					if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), test.names) {
						t.Errorf("opened: %v", err)
					}
					continue
				}
				if err != nil {
					t.Fatal(err)
				}
				kept, err := s.Snapshots.List()
				if len(kept) == 0 {
					kept = []*raft.SnapshotMeta{{}}
				}
				last, _ := s.Logs.LastIndex()
				if err != nil || kept[0].Index != test.newest || last != 40 {
					t.Errorf("the newest snapshot ends at %d and the log at %d: %v", kept[0].Index, last, err)
				}
				if err := s.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// TestHalfRemovedSnapshot: an agent was killed while raft removed an old snapshot. It was
// killed again after a newer snapshot had arrived and the log had been emptied for it.
func TestHalfRemovedSnapshot(t *testing.T) {
	dir := storesOf(t, 41)
	overwrite(t, filepath.Join(dir, "snapshots/1-10-*/meta.json"), 0, "")
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestOpenStoresNamesTheDirectory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenStores(file, testLog()); err == nil {
		t.Error("a file is a directory")
	}
}

// An agent has started on an empty directory, and its real disk is mounted before it makes its journal.
func TestJournalOfAnotherDiskIsNotOverwritten(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "raft")
	stores, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	journal := filepath.Join(dir, "journal")
	if err := errors.Join(os.Rename(dir, dir+".hidden"), os.Mkdir(dir, 0o700), os.WriteFile(journal, []byte("entries"), 0o600)); err != nil {
		t.Fatal(err)
	}
	err = stores.UseJournal()
	if content, _ := os.ReadFile(journal); err == nil || string(content) != "entries" {
		t.Errorf("the journal has %d bytes, and the error is %v", len(content), err)
	}
}
