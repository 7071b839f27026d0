package hraft

import (
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

var errDisk = errors.New("input/output error")

// TestFailStopWrites: after the first failed write nothing more is written, even if the
// disk works again. Fatal is called once, before the write returns its error.
func TestFailStopWrites(t *testing.T) {
	tests := []struct {
		name  string
		write func(raft.LogStore, raft.StableStore, raft.SnapshotStore) error
	}{
		{"log", func(l raft.LogStore, _ raft.StableStore, _ raft.SnapshotStore) error {
			return l.StoreLog(&raft.Log{Index: 1})
		}},
		{"logs", func(l raft.LogStore, _ raft.StableStore, _ raft.SnapshotStore) error {
			return l.StoreLogs([]*raft.Log{{Index: 1}})
		}},
		{"delete", func(l raft.LogStore, _ raft.StableStore, _ raft.SnapshotStore) error { return l.DeleteRange(1, 1) }},
		{"vote", func(_ raft.LogStore, s raft.StableStore, _ raft.SnapshotStore) error {
			return s.SetUint64([]byte("LastVoteTerm"), 1)
		}},
		{"term", func(_ raft.LogStore, s raft.StableStore, _ raft.SnapshotStore) error {
			return s.SetUint64([]byte("CurrentTerm"), 1)
		}},
		{"snapshot", func(_ raft.LogStore, _ raft.StableStore, s raft.SnapshotStore) error {
			_, err := s.Create(1, 1, 1, raft.Configuration{}, 1, nil)
			return err
		}},
	}
	for _, broken := range tests {
		t.Run(broken.name, func(t *testing.T) {
			disk := &badDisk{InmemStore: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore(), fail: errDisk}
			calls := 0
			hooks := testHooks()
			hooks.Fatal = func(err error) {
				if calls++; !errors.Is(err, errDisk) {
					t.Errorf("fatal: %v", err)
				}
			}
			r := newRaft(Config{Logs: disk}, hooks)
			logs, stable, snapshots := logStore{disk, r}, stableStore{disk, r}, snapshotStore{badSnapshots{disk}, r}
			if err := broken.write(logs, stable, snapshots); !errors.Is(err, errDisk) || calls != 1 {
				t.Fatalf("write: %v, %d calls of Fatal", err, calls)
			}
			disk.fail = nil
			before := disk.writes
			for _, again := range tests {
				if err := again.write(logs, stable, snapshots); !errors.Is(err, errDisk) {
					t.Errorf("%s after a failure: %v", again.name, err)
				}
			}
			if disk.writes != before || calls != 1 {
				t.Errorf("%d writes after a failure, %d calls of Fatal", disk.writes-before, calls)
			}
			if _, err := stable.Get([]byte("none")); err == nil || err.Error() != "not found" {
				t.Errorf("raft compares this error's text: %v", err)
			}
		})
	}
}

// TestFailStopSink checks failures while a snapshot is written.
func TestFailStopSink(t *testing.T) {
	for _, at := range []string{"write", "close", "nothing"} {
		t.Run(at, func(t *testing.T) {
			disk := &badDisk{InmemStore: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore()}
			var got error
			hooks := testHooks()
			hooks.Fatal = func(err error) { got = err }
			sink, err := snapshotStore{badSnapshots{disk}, newRaft(Config{Logs: disk}, hooks)}.Create(1, 1, 1, raft.Configuration{}, 1, nil)
			if err != nil {
				t.Fatal(err)
			}
			sink.(*snapshotSink).own = true
			if at == "write" {
				disk.fail = errDisk
			}
			_, err = io.WriteString(sink, "x")
			if at == "close" {
				disk.fail = errDisk
			}
			err = errors.Join(err, sink.Close())
			if failed := at != "nothing"; errors.Is(err, errDisk) != failed || errors.Is(got, errDisk) != failed {
				t.Errorf("error %v, fatal %v", err, got)
			}
		})
	}
}

type badDisk struct {
	*raft.InmemStore
	snapshots raft.SnapshotStore
	fail      error
	writes    int
}

func (d *badDisk) write(do func() error) error {
	d.writes++
	if d.fail != nil {
		return d.fail
	}
	return do()
}

func (d *badDisk) StoreLog(l *raft.Log) error {
	return d.write(func() error { return d.InmemStore.StoreLog(l) })
}

func (d *badDisk) StoreLogs(l []*raft.Log) error {
	return d.write(func() error { return d.InmemStore.StoreLogs(l) })
}

func (d *badDisk) DeleteRange(low, high uint64) error {
	return d.write(func() error { return d.InmemStore.DeleteRange(low, high) })
}

func (d *badDisk) Set(k, v []byte) error {
	return d.write(func() error { return d.InmemStore.Set(k, v) })
}

func (d *badDisk) SetUint64(k []byte, v uint64) error {
	return d.write(func() error { return d.InmemStore.SetUint64(k, v) })
}

type badSnapshots struct{ *badDisk }

func (s badSnapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, trans raft.Transport) (sink raft.SnapshotSink, err error) {
	err = s.write(func() error {
		sink, err = s.snapshots.Create(version, index, term, c, at, trans)
		return err
	})
	return badSink{sink, s.badDisk}, err
}
func (s badSnapshots) List() ([]*raft.SnapshotMeta, error) { return s.snapshots.List() }
func (s badSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return s.snapshots.Open(id)
}

type badSink struct {
	raft.SnapshotSink
	disk *badDisk
}

func (s badSink) Write(p []byte) (n int, err error) {
	err = s.disk.write(func() error { n, err = s.SnapshotSink.Write(p); return err })
	return n, err
}

func (s badSink) Close() error { return s.disk.write(s.SnapshotSink.Close) }
