package agent

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	cryptorand "crypto/rand"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
)

// nobody is the gossip of an agent that sees no others.
type nobody struct{}

func (nobody) Members() []membership.Member  { return nil }
func (nobody) Changed() <-chan struct{}      { return nil }
func (nobody) Publish(string, string, bool)  {}
func (nobody) Claims(string) []string        { return nil }
func (nobody) Address(string) (string, bool) { return "", false }

func (nobody) Join(context.Context, string) error { return nil }

// slowStore is a data directory. While hold is not nil, its writes wait.
type slowStore struct {
	recovery.Disk // nil: nothing is recovered here
	mu            sync.Mutex
	hold          chan struct{}
	fail          error
	files         map[string][]byte
	saves         int // of progressKey
	writes        int // test writes
}

func (s *slowStore) Load(key string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.files[key], nil
}

func (s *slowStore) Save(key string, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if hold := s.hold; hold != nil {
		s.mu.Unlock()
		<-hold
		s.mu.Lock()
	}
	if key == progressKey {
		s.saves++
	}
	s.files[key] = value
	return s.fail
}

// write is the host's test write.
func (s *slowStore) write() error {
	var hold chan struct{}
	s.set(func() { hold = s.hold })
	if hold != nil {
		<-hold
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	return s.fail
}

func (s *slowStore) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// lonely returns an agent that sees no other agents and never votes.
func lonely(t *testing.T, store *slowStore, clock func() time.Duration) *Agent {
	t.Helper()
	return lonelyWith(t, store, clock, slog.New(slog.DiscardHandler))
}

func lonelyWith(t *testing.T, store *slowStore, clock func() time.Duration, log *slog.Logger) *Agent {
	t.Helper()
	cfg := Config{
		Name: "a", Address: "a:1", Incarnation: 1, Clock: clock, Wall: time.Now, Rand: cryptorand.Reader,
		Network: struct{ link.Network }{}, Gossip: nobody{}, Store: store,
		Bootstrap: membership.DefaultConfig(), Consensus: consensus.DefaultConfig(), Log: log,
	}
	cfg.Bootstrap.Forwarder, cfg.Host.Write = true, store.write
	return made(t, cfg)
}

func made(t *testing.T, cfg Config) *Agent {
	t.Helper()
	a, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// hanging is a network in which no agent can be reached. While hold is not nil, a
// dial waits for it, even after the dial's context has ended.
type hanging struct {
	mu   sync.Mutex
	hold chan struct{}
}

var errNobody = errors.New("nobody is there")

func (n *hanging) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	return nil, errNobody
}

func (n *hanging) Snapshot(context.Context, string, *linkpb.SnapshotRequest, func(*linkpb.SnapshotPart) error) error {
	return errNobody
}

func (n *hanging) Dial(context.Context, string, *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	n.mu.Lock()
	hold := n.hold
	n.mu.Unlock()
	if hold != nil {
		<-hold
	}
	return nil, nil, errNobody
}

func (*hanging) Connect(context.Context, string) error { return nil }

func (n *hanging) set(hold chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hold = hold
}

// solo returns an agent that is a cluster of one voter.
func solo(t *testing.T, store *slowStore, network link.Network) *Agent {
	t.Helper()
	start := time.Now()
	cfg := Config{
		Name: "a", Address: "a:1", Incarnation: 1, Clock: func() time.Duration { return time.Since(start) },
		Wall: time.Now, Rand: cryptorand.Reader, Network: network, Gossip: nobody{}, Store: store,
		Bootstrap: membership.DefaultConfig(), Consensus: consensus.DefaultConfig(), Log: slog.New(slog.DiscardHandler),
		Open: func() (*hraft.Stores, error) {
			s := raft.NewInmemStore()
			return &hraft.Stores{Logs: s, Stable: s, Snapshots: raft.NewInmemSnapshotStore()}, nil
		},
		Transport: func(raft.ServerID) raft.Transport {
			_, t := raft.NewInmemTransport("a:1")
			return t
		},
	}
	cfg.Bootstrap.Expect, cfg.Host.Write = 1, store.write
	return made(t, cfg)
}

func running(t *testing.T, a *Agent) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
}

func soon(a *Agent) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return a.Progress(ctx)
}

// If a part hangs, Progress returns an error that names it. Once the part works
// again, Progress succeeds again.
func TestProgressStopsWithItsParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{files: map[string][]byte{}}
		var mu sync.Mutex
		var clockHangs chan struct{}
		start := time.Now()
		a := lonely(t, store, func() time.Duration {
			mu.Lock()
			hangs := clockHangs
			mu.Unlock()
			if hangs != nil {
				<-hangs
			}
			return time.Since(start)
		})
		if err := soon(a); !errors.Is(err, ErrNoProgress) || !strings.Contains(err.Error(), "ticker") {
			t.Errorf("before Run: %v", err)
		}
		stop := running(t, a)
		defer stop()
		for range 3 {
			if err := soon(a); err != nil {
				t.Errorf("all is well: %v", err)
			}
		}

		// Let the parts finish their start first. One that waited for a mutex whose holder hangs in
		// the clock would stop the virtual time.
		synctest.Wait()
		hangs := make(chan struct{})
		mu.Lock()
		clockHangs = hangs
		mu.Unlock()
		if err := soon(a); !errors.Is(err, ErrNoProgress) || !strings.Contains(err.Error(), "ticker") {
			t.Errorf("the ticker hangs: %v", err)
		}
		mu.Lock()
		clockHangs = nil
		mu.Unlock()
		close(hangs)
		if err := soon(a); err != nil {
			t.Errorf("the ticker goes on: %v", err)
		}
	})
}

// A disk that returns an error has answered, so there is progress. Only the parts
// that must write have to stop.
func TestFullDiskIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{files: map[string][]byte{}}
		start := time.Now()
		a := lonely(t, store, func() time.Duration { return time.Since(start) })
		stop := running(t, a)
		defer stop()
		store.set(func() { store.fail = errors.New("no space left") })
		if err := soon(a); err != nil {
			t.Error(err)
		}
	})
}

// A Raft member has no progress while its disk hangs. And like every agent, it has
// none while its router hangs.
func TestProgressOfAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, network := &slowStore{files: map[string][]byte{}}, new(hanging)
		a := solo(t, store, network)
		stop := running(t, a)
		defer stop()
		for !a.Leading() {
			time.Sleep(time.Second)
		}
		for range 3 {
			if err := soon(a); err != nil {
				t.Errorf("all is well: %v", err)
			}
		}

		hold := make(chan struct{})
		store.set(func() { store.hold = hold })
		time.Sleep(2500 * time.Millisecond) // until the next test write has begun
		for range 3 {
			if err := soon(a); !errors.Is(err, ErrNoProgress) || !strings.Contains(err.Error(), "disk") {
				t.Errorf("the disk hangs: %v", err)
			}
		}
		before := store.saves + store.writes
		store.set(func() { store.hold = nil })
		close(hold)
		synctest.Wait()
		if n := store.saves + store.writes - before; n != 1 {
			t.Errorf("%d writes waited for the disk", n)
		}

		hold = make(chan struct{})
		network.set(hold)
		time.Sleep(time.Second) // by now it is dialling
		for range 3 {
			if err := soon(a); !errors.Is(err, ErrNoProgress) || !strings.Contains(err.Error(), "router") {
				t.Errorf("the router hangs: %v", err)
			}
		}
		network.set(nil)
		close(hold)
		if err := soon(a); err != nil {
			t.Errorf("the router goes on: %v", err)
		}
	})
}

// The watchdog adds no write to a member's, and makes a forwarder create one file a minute.
func TestProgressSparesTheDisk(t *testing.T) {
	for role, want := range map[string]struct{ saves, writes int }{"member": {0, 60}, "forwarder": {2, 18}} {
		synctest.Test(t, func(t *testing.T) {
			store := &slowStore{files: map[string][]byte{}}
			start := time.Now()
			var a *Agent
			if role == "member" {
				a = solo(t, store, new(hanging))
			} else {
				a = lonely(t, store, func() time.Duration { return time.Since(start) })
			}
			defer running(t, a)()
			time.Sleep(time.Minute + time.Second/2)
			store.set(func() { store.saves, store.writes = 0, 0 })
			for range 20 {
				if err := soon(a); err != nil {
					t.Errorf("%s: %v", role, err)
				}
				time.Sleep(6 * time.Second)
			}
			store.set(func() {
				if store.saves != want.saves || store.writes != want.writes {
					t.Errorf("a %s made %d saves and %d writes in two minutes, want %+v", role, store.saves, store.writes, want)
				}
			})
		})
	}
}

// A forwarder can serve without its disk. If it were restarted because its disk
// hangs, its applications would lose their holds, and the new start would hang too.
func TestHangingDiskStopsNoForwarder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{files: map[string][]byte{}}
		start := time.Now()
		var out bytes.Buffer
		a := lonelyWith(t, store, func() time.Duration { return time.Since(start) }, slog.New(slog.NewTextHandler(&out, nil)))
		stop := running(t, a)
		defer stop()
		hold := make(chan struct{})
		store.set(func() { store.hold = hold })
		for range 5 {
			if err := soon(a); err != nil {
				t.Errorf("a forwarder whose disk hangs: %v", err)
			}
		}
		synctest.Wait() // the agent logs something else at this very moment
		if n := strings.Count(out.String(), "does not answer"); n != 4 {
			t.Errorf("told %d times of the disk, want 4", n)
		}
		before := store.saves
		store.set(func() { store.hold = nil })
		close(hold)
		synctest.Wait()
		if n := store.saves - before; n != 1 {
			t.Errorf("%d writes waited for the disk", n)
		}
	})
}

// crowded is a data directory with room for short files only.
type crowded struct{ *slowStore }

func (s crowded) Save(key string, value []byte) error {
	if len(value) > 4096 {
		return syscall.ENOSPC
	}
	return s.slowStore.Save(key, value)
}

// A leader makes an agent a member whose disk is nearly full. Its Raft server would fail at the
// first long write, and then the whole agent has to stop, again and again. So it does not start.
func TestNoRaftServerWithoutRoomForIt(t *testing.T) {
	store := &slowStore{files: map[string][]byte{}}
	a := lonely(t, store, func() time.Duration { return 0 })
	if err := a.tryDisk(); err != nil || len(store.files[progressKey]) != 0 {
		t.Errorf("with room: %v; %d bytes are left behind", err, len(store.files[progressKey]))
	}
	a.cfg.Store = crowded{store}
	if err := a.tryDisk(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("without room: %v", err)
	}
}
