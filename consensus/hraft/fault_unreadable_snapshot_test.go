package hraft

import (
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// rottingSnapshots cannot read its first `rotten` snapshots.
type rottingSnapshots struct {
	raft.SnapshotStore
	err             error // nil: they are not even listed
	created, rotten atomic.Int32
}

func (s *rottingSnapshots) fails() bool { return s.created.Load() <= s.rotten.Load() }

func (s *rottingSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.created.Add(1)
	return s.SnapshotStore.Create(v, index, term, c, at, t)
}

func (s *rottingSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if s.fails() && s.err == nil {
		return nil, nil
	}
	return s.SnapshotStore.List()
}

func (s *rottingSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.fails() {
		return nil, nil, s.err
	}
	return s.SnapshotStore.Open(id)
}

// withRottenSnapshots runs a test when a follower has begun to need the leader's first snapshot.
func withRottenSnapshots(t *testing.T, alone bool, rotten int32, err error, test func(t *testing.T, leader, late *server, store *rottingSnapshots)) {
	synctest.Test(t, func(t *testing.T) {
		stores := make(map[raft.ServerID]*rottingSnapshots)
		servers := startGroup(t, 3, alone, func(cfg *Config) {
			stores[cfg.ServerID] = &rottingSnapshots{SnapshotStore: cfg.Snapshots, err: err}
			cfg.Snapshots, cfg.TrailingLogs = stores[cfg.ServerID], 1
		})
		leader := leaderOf(t, servers)
		late := servers[(slices.Index(servers, leader)+1)%3]
		late.stop()
		for range 5 {
			leader.apply("x")
		}
		if err := leader.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		stores[leader.id].rotten.Store(rotten)
		late.start()
		test(t, leader, late, stores[leader.id])
		for _, s := range servers {
			s.stop()
		}
		time.Sleep(time.Minute) // until the library's last calls have timed out
	})
}

func TestLeaderReplacesAnUnreadableSnapshot(t *testing.T) {
	for _, err := range []error{syscall.EIO, errors.New("CRC mismatch"), nil} {
		withRottenSnapshots(t, false, 1, err, func(t *testing.T, leader, late *server, store *rottingSnapshots) {
			time.Sleep(5 * time.Second)
			if got, want := late.state.get(), leader.state.get(); !slices.Equal(got, want) {
				t.Errorf("after %v, the follower has %v, want %v", err, got, want)
			}
			if err := leader.ours.UnreadableSnapshot(); err != nil || store.created.Load() != 2 {
				t.Errorf("after %d snapshots: %v", store.created.Load(), err)
			}
		})
	}
}

func TestSnapshotsThatStayUnreadable(t *testing.T) {
	for err, written := range map[error]int32{syscall.EIO: 3, syscall.EMFILE: 1} {
		withRottenSnapshots(t, false, 100, err, func(t *testing.T, leader, _ *server, store *rottingSnapshots) {
			time.Sleep(rewritePause * 3 / 2)
			if got := leader.ours.UnreadableSnapshot(); !errors.Is(got, err) || store.created.Load() != written {
				t.Errorf("got %v and %d snapshots, want %v and %d", got, store.created.Load(), err, written)
			}
		})
	}
}

// Without the repair, the follower gets nothing.
func TestLibraryKeepsAnUnreadableSnapshot(t *testing.T) {
	withRottenSnapshots(t, true, 1, syscall.EIO, func(t *testing.T, _, late *server, _ *rottingSnapshots) {
		time.Sleep(30 * time.Second)
		if got := late.state.get(); len(got) > 0 {
			t.Errorf("the follower has %v: the repair may no longer be needed", got)
		}
	})
}
