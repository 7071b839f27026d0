package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/uds"
)

func TestMain(m *testing.M) {
	needs.AlsoPackage(m, "race")
	goleak.VerifyTestMain(m)
}

// alone returns the options for an agent that is alone on one host, with free ports.
func alone(t *testing.T) options.Options {
	t.Helper()
	dir, err := os.MkdirTemp("", "rl") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	o := options.Dev(dir)
	o.Name, o.GossipPort, o.PeerPort, o.Log = "a", 0, 0, slog.New(slog.DiscardHandler)
	return o
}

// start runs an agent, and returns the function that stops it.
func start(t *testing.T, o options.Options) (stop func()) {
	t.Helper()
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
}

// whenReached returns a function that waits until the agent's first heartbeat is answered. A grant
// can overtake that answer, and until then the agent reports that it has no leader.
func whenReached(t *testing.T, o *options.Options) (wait func()) {
	reached := make(chan struct{})
	o.Reached = func() { close(reached) }
	return func() {
		t.Helper()
		select {
		case <-reached:
		case <-within(t).Done():
			t.Fatal("no leader")
		}
	}
}

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func openSession(ctx context.Context, t *testing.T, o options.Options, opts ...raftlock.Option) *raftlock.Session {
	t.Helper()
	s, err := raftlock.NewSession(ctx, append(opts, raftlock.WithSocket(o.Socket), raftlock.WithGrace(0))...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOneHost(t *testing.T) {
	o := alone(t)
	o.HTTP = "127.0.0.1:0"
	ctx := within(t)
	reached := make(chan struct{}, 2) // for this start and the restart
	o.Reached = func() { reached <- struct{}{} }
	stop := start(t, o)
	select {
	case <-reached:
	case <-ctx.Done():
		t.Fatal("it is not told that locks can be had")
	}
	s := openSession(ctx, t, o)
	first, err := s.Lock(ctx, "x")
	if err != nil {
		t.Fatal(err)
	}
	token, err := first.Token()
	if err != nil {
		t.Fatal(err)
	}
	// A restart loses nothing: the same process still holds its lock.
	stop()
	stop = start(t, o)
	second, err := s.Lock(ctx, "y")
	if err != nil {
		t.Fatal(err)
	}
	if !first.Valid() {
		t.Error("lost by a restart")
	}
	if next, _ := second.Token(); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
	if err := s.Close(ctx); err != nil {
		t.Error(err)
	}
	stop()
	for _, path := range []string{o.Socket, o.AdminSocket} {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is left behind: %v", path, err)
		}
	}
}

// If Open fails, it gives back everything that it took, and the error says what to
// change.
func TestOpenTakesAllOrNothing(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	for _, c := range []struct {
		name   string
		change func(*testing.T, *options.Options)
		is     error
		names  string
	}{
		{"peer port taken", func(_ *testing.T, o *options.Options) { o.PeerPort = taken.Addr().(*net.TCPAddr).Port }, nil, "--peer-port"},
		{"HTTP port taken", func(_ *testing.T, o *options.Options) { o.HTTP = taken.Addr().String() }, nil, "--http"},
		{"metrics port taken", func(_ *testing.T, o *options.Options) { o.MetricsAddr = taken.Addr().String() }, nil, "--metrics-addr"},
		{"no directory for the socket", func(_ *testing.T, o *options.Options) { o.Socket = filepath.Join(o.DataDir, "none", "s.sock") }, nil, "--socket"},
		{"a file where the socket goes", func(t *testing.T, o *options.Options) {
			if err := os.WriteFile(o.AdminSocket, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}, nil, "--admin-socket"},
		{"no such group", func(_ *testing.T, o *options.Options) { o.SocketGroup = "no-such-group-anywhere" }, nil, "no-such-group-anywhere"},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := alone(t)
			good := o
			c.change(t, &o)
			_, err := Open(o)
			if err == nil || !strings.Contains(err.Error(), c.names) {
				t.Fatalf("Open: %v", err)
			}
			if err := os.RemoveAll(good.AdminSocket); err != nil {
				t.Fatal(err)
			}
			start(t, good)() // everything is free again
		})
	}
}

func TestOneAgentADirectoryAndASocket(t *testing.T) {
	o := alone(t)
	stop := start(t, o)
	defer stop()
	if _, err := Open(o); !errors.Is(err, datadir.ErrInUse) {
		t.Errorf("the same directory: %v", err)
	}
	other := alone(t)
	other.Socket = o.Socket
	if _, err := Open(other); !errors.Is(err, uds.ErrInUse) {
		t.Errorf("the same socket: %v", err)
	}
}
