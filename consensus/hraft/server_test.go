package hraft

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// server is one server of a test. It runs the library with our repairs, or alone.
type server struct {
	t     testing.TB
	alone bool
	id    raft.ServerID
	addr  raft.ServerAddress
	net   *rafttest.Network
	tune  func(*Config)

	disk      *rafttest.Disk
	snapshots *raft.InmemSnapshotStore
	state     *list
	fatal     chan error

	raft    *raft.Raft
	ours    *Raft // nil if alone
	closing chan struct{}
	tasks   sync.WaitGroup
}

func newServer(t testing.TB, net *rafttest.Network, name string, tune func(*Config)) *server {
	return &server{
		t: t, net: net, id: raft.ServerID(name), addr: raft.ServerAddress(name + ":1"), tune: tune,
		disk: rafttest.NewDisk(), snapshots: raft.NewInmemSnapshotStore(), fatal: make(chan error, 1),
	}
}

// start starts the server on its disk. It can be called again after stop.
func (s *server) start() {
	s.t.Helper()
	cfg := DefaultConfig()
	cfg.ServerID, cfg.Transport, cfg.Log = s.id, s.net.Listen(s.addr), testLog()
	cfg.Logs, cfg.Stable, cfg.Snapshots = s.disk, s.disk, s.snapshots
	if s.tune != nil {
		s.tune(&cfg)
	}
	s.state, s.closing = &list{}, make(chan struct{})
	if s.alone {
		var err error
		if s.raft, err = raft.NewRaft(cfg.library(make(chan bool, 1000)), s.state, s.disk, s.disk, cfg.Snapshots, cfg.Transport); err != nil {
			s.t.Fatal(err)
		}
		return
	}
	hooks := testHooks()
	hooks.Closing, hooks.Fatal = s.closing, func(err error) { s.fatal <- err }
	hooks.Go = func(f func()) bool { s.tasks.Go(f); return true }
	if err := RepairStores(cfg); err != nil {
		s.t.Fatal(err)
	}
	r, err := Start(cfg, s.state, hooks)
	if err != nil {
		s.t.Fatal(err)
	}
	s.raft, s.ours = r.Raft, r
}

func (s *server) stop() {
	s.t.Helper()
	close(s.closing)
	if err := s.raft.Shutdown().Error(); err != nil {
		s.t.Error(err)
	}
	s.tasks.Wait()
}

// restartAfter waits until the server must stop with the given error. Then it starts it
// again, as the agent's supervisor does.
func (s *server) restartAfter(want error) {
	s.t.Helper()
	select {
	case err := <-s.fatal:
		if !errors.Is(err, want) {
			s.t.Fatalf("fatal: %v", err)
		}
	case <-time.After(time.Minute):
		s.t.Fatal("it goes on")
	}
	s.stop()
	s.start()
}

func (s *server) apply(what string) {
	s.t.Helper()
	if err := s.raft.Apply([]byte(what), 0).Error(); err != nil {
		s.t.Fatal(err)
	}
}

func configurationOf(servers []*server) (c raft.Configuration) {
	for _, s := range servers {
		c.Servers = append(c.Servers, raft.Server{ID: s.id, Address: s.addr})
	}
	return c
}

// newGroup starts servers that belong to one cluster.
func newGroup(t testing.TB, n int, tune func(*Config)) []*server {
	t.Helper()
	return startGroup(t, n, false, tune)
}

// startGroup is like newGroup. If alone is true, the servers run the library without our repairs.
func startGroup(t testing.TB, n int, alone bool, tune func(*Config)) (servers []*server) {
	t.Helper()
	net := rafttest.NewNetwork()
	for i := range n {
		servers = append(servers, newServer(t, net, fmt.Sprint("s", i), tune))
	}
	for _, s := range servers {
		cfg := DefaultConfig()
		cfg.ServerID, cfg.Log = s.id, testLog()
		if err := raft.BootstrapCluster(cfg.library(nil), s.disk, s.disk, s.snapshots, net.Listen(s.addr), configurationOf(servers)); err != nil {
			t.Fatal(err)
		}
		s.alone = alone
		s.start()
	}
	return servers
}

// leaderOf waits until a server leads.
func leaderOf(t testing.TB, servers []*server) (leader *server) {
	t.Helper()
	until(t, "somebody leads", func() bool {
		for _, s := range servers {
			if s.raft.State() == raft.Leader {
				leader = s
			}
		}
		return leader != nil
	})
	return leader
}

// testHooks returns hooks that do the least that is possible.
func testHooks() Hooks {
	return Hooks{
		Log: testLog(), Notify: make(chan bool, 1000), Fatal: func(error) {}, Closing: make(chan struct{}),
		Go:        func(f func()) bool { go f(); return true },
		RefuseCut: func(uint64) error { return nil },
		Stored:    func([]*raft.Log, time.Time, time.Time) {},
		RoundTrip: func() time.Duration { return 0 },
		Far:       func() bool { return false },
	}
}

// repaired wraps only a transport, and not the stores.
func repaired(t raft.Transport) raft.Transport {
	return transport{t.(preVoting), newRaft(DefaultConfig(), testHooks())}
}

// repairedFar is repaired for voters that are far apart.
func repairedFar(t raft.Transport) raft.Transport {
	hooks := testHooks()
	hooks.Far = func() bool { return true }
	return transport{t.(preVoting), newRaft(DefaultConfig(), hooks)}
}

// list is a state machine that records the entries that were applied.
type list struct {
	mu      sync.Mutex
	applied []string
}

func (l *list) Apply(e *raft.Log) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applied = append(l.applied, fmt.Sprintf("%d %s", e.Index, e.Data))
	return nil
}

func (l *list) get() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.applied)
}

func (l *list) Snapshot() (raft.FSMSnapshot, error) {
	return listSnapshot(strings.Join(l.get(), "\n")), nil
}

func (l *list) Restore(from io.ReadCloser) error {
	data, err := io.ReadAll(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applied = strings.Split(string(data), "\n")
	return err
}

type listSnapshot string

func (s listSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := io.WriteString(sink, string(s)); err != nil {
		return err
	}
	return sink.Close()
}

func (listSnapshot) Release() {}

func testLog() *slog.Logger {
	if os.Getenv("CONSENSUS_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return slog.New(slog.DiscardHandler)
}

// until waits, in virtual time, until cond is true.
func until(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for range 6000 {
		if cond() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("never: %s", what)
}

func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}
