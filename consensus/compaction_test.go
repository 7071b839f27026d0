package consensus

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	testInterval = 64 << 10
	largeEntry   = 5 << 10 // at most
)

// churn takes and releases a lock with large metadata, so the log grows and the state does not.
func churn(t *testing.T, l *Leadership, times int, each func()) {
	t.Helper()
	for range times {
		c := acquire("churn")
		c.GetPlainAcquire().Metadata = []*command.Pair{{Key: "k", Value: strings.Repeat("v", 4000)}}
		a := propose(t, l, c)
		if a.err == nil {
			release := &command.PlainRelease{Owner: "o-churn", Lock: "l-churn", Token: a.result.Standings[0].Token}
			a = propose(t, l, &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: release}})
		}
		if a.err != nil {
			t.Fatal(a.err)
		}
		each()
	}
}

func logBytes(m *member) (bytes int) {
	first, _ := m.disk.FirstIndex()
	last, _ := m.disk.LastIndex()
	for i := first; i <= last; i++ {
		var l raft.Log
		_ = m.disk.GetLog(i, &l)
		bytes += len(l.Data)
	}
	return bytes
}

// The log stays small although it has few entries, and no time passes. A follower that was away
// catches up with a snapshot.
func TestLogIsCutByBytes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, func(cfg *Config) { cfg.SnapshotBytes = testInterval })
		defer c.close()
		m, l := c.leader()
		away := c.followers(m)[0]
		c.stop(away)
		churn(t, l, 200, func() {
			time.Sleep(time.Millisecond)
			for _, x := range c.members {
				if bytes := logBytes(x); bytes > 2*testInterval+2*largeEntry {
					t.Fatalf("the log of %s has %d bytes", x.id, bytes)
				}
			}
		})
		if bytes := logBytes(m); bytes < testInterval*3/4 {
			t.Errorf("the log keeps only %d bytes for followers that lag", bytes)
		}
		c.open(away)
		mustPropose(t, l, "after")
		until(t, "the follower has caught up", func() bool { return has(t, away, "after") })
	})
}

// Other files fill the disk after the start. The log is then kept shorter.
func TestLogFitsADiskThatFillsUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		c := newCluster(t, 1, 0, func(cfg *Config) {
			cfg.Space = func() (hraft.Space, bool) { return hraft.Space{Free: free.Load()}, true }
		})
		defer c.close()
		m, l := c.leader()
		free.Store(5 << 20)
		churn(t, l, 400, func() { time.Sleep(time.Millisecond) })
		if bytes := logBytes(m); bytes > 1<<20 {
			t.Errorf("the log has %d bytes", bytes)
		}
	})
}

// refusingSnapshots is on a disk that can refuse new files.
type refusingSnapshots struct {
	raft.SnapshotStore
	refuses *atomic.Bool
}

func (s refusingSnapshots) space() (hraft.Space, bool) {
	if s.refuses.Load() {
		return hraft.Space{Free: 1 << 30, Fault: errDisk}, true
	}
	return hraft.Space{Free: 1 << 30}, true
}

func (s refusingSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	if s.refuses.Load() {
		return nil, errDisk
	}
	return s.SnapshotStore.Create(v, index, term, c, at, t)
}

// Snapshots become due, by bytes and by the library's timer, while the disk takes no new file. The
// server goes on, and cuts its log after the repair.
func TestSnapshotWaitsForTheDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var refuses atomic.Bool
		c := newCluster(t, 1, 0, func(cfg *Config) {
			disk := refusingSnapshots{cfg.Snapshots, &refuses}
			cfg.Snapshots, cfg.Space = disk, disk.space
			cfg.SnapshotBytes, cfg.SnapshotInterval, cfg.SnapshotThreshold = testInterval, time.Second, 20
		})
		defer c.close()
		m, l := c.leader()
		pause := func() { time.Sleep(50 * time.Millisecond) }
		refuses.Store(true)
		churn(t, l, 100, pause)
		refuses.Store(false)
		churn(t, l, 5, pause)
		if bytes := logBytes(m); bytes > 2*testInterval {
			t.Errorf("after the repair, the log still has %d bytes", bytes)
		}
	})
}

// slowSnapshots takes a while for each snapshot.
type slowSnapshots struct {
	raft.SnapshotStore
	slow  *atomic.Bool
	takes time.Duration
}

func (s slowSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	if s.slow.Load() {
		time.Sleep(s.takes)
	}
	return s.SnapshotStore.Create(v, index, term, c, at, t)
}

// Entries come faster than one server writes snapshots. Its log stays bounded, without an election.
func TestLogWaitsForASlowSnapshot(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				slow := map[ServerID]*atomic.Bool{"s0": {}, "s1": {}, "s2": {}}
				c := newCluster(t, 3, 0, func(cfg *Config) {
					cfg.SnapshotBytes, cfg.Snapshots = testInterval, slowSnapshots{cfg.Snapshots, slow[cfg.ServerID], 700 * time.Millisecond}
				})
				defer c.close()
				m, l := c.leader()
				if role == "follower" {
					m = c.followers(m)[0]
				}
				slow[m.id].Store(true)
				churn(t, l, 200, func() {
					time.Sleep(time.Millisecond)
					if bytes := logBytes(m); bytes > 3*testInterval+2*largeEntry {
						t.Fatalf("the log has %d bytes", bytes)
					}
				})
				slow[m.id].Store(false) // the test network would not wait so long for an installation
				mustPropose(t, l, "after")
				until(t, "it has caught up", func() bool { return has(t, m, "after") })
			})
		})
	}
}

// The quorum needs a follower whose log is full, and the logs keep only a few entries. The follower gets
// the entries that it has refused, and not an outdated snapshot.
func TestRefusedEntriesAreSentAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		slow := map[ServerID]*atomic.Bool{"s0": {}, "s1": {}, "s2": {}}
		c := newCluster(t, 3, 0, func(cfg *Config) {
			cfg.SnapshotBytes, cfg.Snapshots = 2*largeEntry, slowSnapshots{cfg.Snapshots, slow[cfg.ServerID], 300 * time.Millisecond}
		})
		defer c.close()
		m, l := c.leader()
		followers := c.followers(m)
		c.stop(followers[0])
		slow[followers[1].id].Store(true)
		churn(t, l, 100, func() { time.Sleep(time.Millisecond) })
	})
}

// Every voter's snapshot takes longer than a commit may. Commits go on, and the leader stays.
func TestVerySlowSnapshotStopsNobody(t *testing.T) {
	for _, voters := range []int{1, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var slow atomic.Bool
				c := newCluster(t, voters, 0, func(cfg *Config) {
					cfg.SnapshotBytes, cfg.Snapshots = testInterval, slowSnapshots{cfg.Snapshots, &slow, 3 * cfg.ApplyTimeout}
				})
				defer c.close()
				m, l := c.leader()
				slow.Store(true)
				churn(t, l, 100, func() { time.Sleep(time.Millisecond) })
				slow.Store(false)
				time.Sleep(3 * m.node.cfg.ApplyTimeout)
				mustPropose(t, l, "after")
			})
		})
	}
}

// A log that an older release let grow is made small before the start, and the state stays the same.
func TestShrink(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "raft")
		var stores *hraft.Stores
		c := &cluster{t: t, net: rafttest.NewNetwork(), hashes: make(map[uint64]uint64), by: make(map[uint64]ServerID)}
		c.tune = func(cfg *Config) {
			var err error
			if stores, err = hraft.OpenStores(dir, testLog()); err != nil {
				t.Fatal(err)
			}
			cfg.Logs, cfg.Stable, cfg.Snapshots, cfg.SnapshotBytes = stores.Logs, stores.Stable, stores.Snapshots, 1<<40
		}
		m := c.add("s0")
		if err := m.node.Bootstrap([]Server{{ID: m.id, Address: string(m.addr), Voter: true}}); err != nil {
			t.Fatal(err)
		}
		_, l := c.leader()
		mustPropose(t, l, "early")
		for range 300 { // entries of 240 KB, which change nothing
			var large []*command.Command
			for i := range 60 {
				large = append(large, acquire(fmt.Sprint(i, strings.Repeat("x", 2000))))
			}
			if _, err := m.node.apply(l, large); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * noteEvery)
		token := mustPropose(t, l, "not known to be committed")
		c.stop(m)
		unfinished := filepath.Join(dir, "snapshots", "1-2-3.tmp")
		for _, err := range []error{stores.Close(), os.Mkdir(unfinished, 0o700), Shrink(hraft.Disk{Dir: dir}, testLog())} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if info, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil || info.Size() > 2<<20 {
			t.Errorf("raft.db has %d bytes (%v)", info.Size(), err)
		}
		if _, err := os.Stat(unfinished); err == nil {
			t.Error("an unfinished snapshot has stayed")
		}
		c.open(m)
		_, l = c.leader()
		if !has(t, m, "early") || !has(t, m, "not known to be committed") || mustPropose(t, l, "next") <= token {
			t.Error("a lock is gone, or tokens have not risen")
		}
		m.node.Inspect(func(s *fsm.State) {
			if err := s.Check(); err != nil {
				t.Error(err)
			}
		})
		c.close()
		if err := stores.Close(); err != nil {
			t.Error(err)
		}
	})
}
