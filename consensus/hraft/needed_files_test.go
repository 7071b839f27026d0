package hraft

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// CheckFiles must agree with the next OpenStores. The snapshots of storesOf end at entries 10 and 20.
func TestCheckFilesPredictsTheNextStart(t *testing.T) {
	truncate := func(path string) error { return os.Truncate(path, 2) }
	replaceByCopy := func(path string) error {
		data, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path+".copy", data, 0o600), os.Rename(path+".copy", path))
	}
	for _, c := range []struct {
		name, pattern string
		firstEntry    uint64
		change        func(path string) error
		fails         bool
	}{
		{"no journal", "journal", 1, os.Remove, true},
		{"a short journal", "journal", 1, truncate, true},
		{"no snapshots, but the whole log", "snapshots", 1, os.RemoveAll, false},
		{"no snapshots, and a log without its first entry", "snapshots", 2, os.RemoveAll, true},
		{"no older snapshot", "snapshots/1-10-*", 21, os.RemoveAll, false},
		{"no newer snapshot, but all entries after the older one", "snapshots/1-20-*", 11, os.RemoveAll, false},
		{"no newer snapshot, and a gap after the older one", "snapshots/1-20-*", 12, os.RemoveAll, true},
		{"snapshots without their state", "snapshots/*/state.bin", 11, os.Remove, true},
		{"snapshots without their description", "snapshots/*/meta.json", 11, os.Remove, true},
		{"a short snapshot", "snapshots/1-20-*/state.bin", 21, truncate, true},
		{"a copy of a snapshot", "snapshots/1-20-*/state.bin", 21, replaceByCopy, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := storesOf(t, c.firstEntry)
			s, err := OpenStores(dir, testLog())
			if err != nil {
				t.Fatal(err)
			}
			err = s.UseJournal()
			paths, _ := filepath.Glob(filepath.Join(dir, c.pattern))
			for _, path := range paths {
				err = errors.Join(err, c.change(path))
			}
			faults := s.CheckFiles()
			if err = errors.Join(err, s.Close()); err != nil || len(paths) == 0 {
				t.Fatal(paths, err)
			}
			if s, err = OpenStores(dir, testLog()); err == nil {
				defer s.Close()
			}
			if (faults != nil) != c.fails || (err != nil) != c.fails {
				t.Errorf("CheckFiles finds %v, and the next start %v", faults, err)
			}
		})
	}
}

func TestCheckFilesFollowsNewSnapshots(t *testing.T) {
	dir := storesOf(t, 21)
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, trans := raft.NewInmemTransport("")
	var newest string
	for index := uint64(31); index <= 34; index++ { // the store deletes the older ones
		sink, err := s.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, trans)
		if err != nil {
			t.Fatal(err)
		}
		_, err = sink.Write([]byte("state"))
		during := s.CheckFiles()
		if err = errors.Join(err, sink.Close(), s.Logs.DeleteRange(1, index)); err != nil {
			t.Fatal(err)
		}
		if after := s.CheckFiles(); during != nil || after != nil {
			t.Errorf("during snapshot %d: %v, after it: %v", index, during, after)
		}
		newest = filepath.Join(dir, "snapshots", sink.ID(), "state.bin")
	}
	if err := os.Remove(newest); err != nil {
		t.Fatal(err)
	}
	if faults := s.CheckFiles(); len(faults) != 1 || faults[0] != (FileFault{newest, ErrGone}) {
		t.Errorf("without the newest snapshot: %v", faults)
	}
}

// A leader that finds its snapshot missing writes a new one, but only where no other data is.
func TestNoSnapshotIsWrittenAmongOtherData(t *testing.T) {
	dir, other := storesOf(t, 21), storesOf(t, 21)
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	r := &Raft{cfg: Config{Snapshots: s.Snapshots}}
	for _, step := range []struct {
		name    string
		change  func() error
		refused bool
	}{
		{"unchanged", func() error { return nil }, false},
		{"moved away", func() error { return os.Rename(dir, filepath.Join(t.TempDir(), "away")) }, false},
		{"empty", func() error { return os.Mkdir(dir, 0o700) }, false},
		{"replaced", func() error { return errors.Join(os.Remove(dir), os.Rename(other, dir)) }, true},
	} {
		if err := step.change(); err != nil {
			t.Fatal(err)
		}
		if got := r.diskRefusesSnapshot(); got != step.refused {
			t.Errorf("%s: the snapshot is postponed: %v, want %v", step.name, got, step.refused)
		}
	}
	if _, err := s.Snapshots.Create(1, 30, 1, raft.Configuration{}, 1, nil); err == nil {
		t.Error("a snapshot from the leader is stored among the other data")
	}
}
