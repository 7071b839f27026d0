package hraft

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

func TestFailedReadIsNoDamage(t *testing.T) {
	path := filepath.Join(storesOf(t, 1), "raft.db")
	for faults, want := range map[int]error{0: nil, 1: syscall.EIO, 2: ErrDamaged} {
		left := faults
		err := checkBolt(path, func() error {
			if left--; left >= 0 {
				panic("a memory fault")
			}
			return nil
		})
		if !errors.Is(err, want) {
			t.Errorf("after %d faults: got %v, want %v", faults, err, want)
		}
	}
}

// An entry is whole although bbolt's record of its length is too large, so the stores must open.
func TestValueWithTooLargeALengthOpens(t *testing.T) {
	dir := storesOf(t, 1)
	path := filepath.Join(dir, "raft.db")
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const kindAt, keyLengthAt, valueLengthAt, leaf = 8, 24, 28, 2 // in a page of bbolt, for its first key
	order, changed := binary.NativeEndian, 0
	for page := content; len(page) > 0; page = page[os.Getpagesize():] {
		if order.Uint16(page[kindAt:]) == leaf && order.Uint32(page[keyLengthAt:]) == 8 { // the key is an index
			order.PutUint32(page[valueLengthAt:], 1<<27)
			changed++
		}
	}
	if err := os.WriteFile(path, content, 0o600); err != nil || changed == 0 {
		t.Fatalf("changed %d pages: %v", changed, err)
	}
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := readLog(s.Logs, 0, false); err != nil {
		t.Error(err)
	}
}

// failingSnapshots cannot read the snapshots whose ids begin with prefix.
type failingSnapshots struct {
	raft.SnapshotStore
	prefix string
}

func (s failingSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if strings.HasPrefix(id, s.prefix) {
		return nil, nil, syscall.EIO
	}
	return s.SnapshotStore.Open(id)
}

func TestUnreadSnapshotIsNoDamage(t *testing.T) {
	dir := storesOf(t, 12)
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	read := func(prefix string) error {
		_, err := readSnapshots(filepath.Join(dir, "snapshots"), failingSnapshots{s.Snapshots, prefix}, s.Logs, testLog())
		return err
	}
	if err := read("1-20-"); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDamaged) {
		t.Errorf("the needed snapshot fails: got %v, want only EIO", err)
	}
	if err := s.Logs.DeleteRange(12, 25); err != nil {
		t.Fatal(err)
	}
	if err := read("1-10-"); errors.Is(err, syscall.EIO) || !errors.Is(err, ErrDamaged) {
		t.Errorf("an old snapshot fails, and the log has a gap: got %v, want only ErrDamaged", err)
	}
}

// forgetfulSnapshots lists no snapshot, like the library's store when it fails to read their meta.json.
type forgetfulSnapshots struct{ raft.SnapshotStore }

func (forgetfulSnapshots) List() ([]*raft.SnapshotMeta, error) { return nil, nil }

func TestNewestSnapshotStaysListed(t *testing.T) {
	dir := storesOf(t, 12)
	s, err := OpenStores(dir, testLog())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	store, err := readSnapshots(filepath.Join(dir, "snapshots"), forgetfulSnapshots{s.Snapshots}, s.Logs, testLog())
	if err != nil {
		t.Fatal(err)
	}
	if kept, err := store.List(); err != nil || len(kept) != 1 || kept[0].Index != 20 {
		t.Errorf("got %+v, %v, want the snapshot at index 20", kept, err)
	}
}

func TestStartTakesNoOlderSnapshotAfterAFailedRead(t *testing.T) {
	store := &startSnapshots{SnapshotStore: failingSnapshots{raft.NewInmemSnapshotStore(), "newer"}, of: new(Raft)}
	for _, id := range []string{"newer", "older"} {
		if _, _, err := store.Open(id); !errors.Is(err, syscall.EIO) {
			t.Errorf("open the %s snapshot: got %v, want EIO", id, err)
		}
	}
}
