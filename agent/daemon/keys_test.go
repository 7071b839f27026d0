package daemon

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/trust"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// newKey returns a line for a key file.
func newKey(t *testing.T) string {
	t.Helper()
	line, err := trust.NewLine(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return line + "\n"
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// linked counts the links that the agent has made to the leader, by its log.
type linked struct {
	slog.Handler
	mu    sync.Mutex
	count int
	peer  string // the address of the peer port
}

func (*linked) Enabled(context.Context, slog.Level) bool { return true }
func (l *linked) WithAttrs([]slog.Attr) slog.Handler     { return l }

func (l *linked) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.Message {
	case "connected to leader":
		l.count++
	case "started":
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "peer" {
				l.peer = a.Value.String()
			}
			return true
		})
	}
	return nil
}

func (l *linked) now() (count int, peer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count, l.peer
}

// startToJoin runs an agent until the test ends, and returns its gossip address.
func startToJoin(t *testing.T, o options.Options) string {
	t.Helper()
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	<-d.pool.Ready()
	return d.pool.GossipAddress()
}

// An agent with a key refuses others without one. If the key is replaced while the agent
// runs, it closes its connections, makes new ones at once, and loses no lock.
func TestKeyIsReplaced(t *testing.T) {
	needs.Slow(t)
	o, seen := alone(t), &linked{Handler: slog.DiscardHandler}
	o.KeyFile, o.Log = filepath.Join(t.TempDir(), "cluster.key"), slog.New(seen)
	old, fresh := newKey(t), newKey(t)
	write(t, o.KeyFile, old)
	ctx := within(t)
	// A leader's link to itself uses no key, so another agent leads.
	leader := alone(t)
	leader.KeyFile = o.KeyFile
	o.Dev, o.Name, o.Role, o.Join = false, "b", options.RoleForwarder, []string{startToJoin(t, leader)}
	defer start(t, o)()
	s := openSession(ctx, t, o)
	held, err := s.Lock(ctx, "x")
	if err != nil {
		t.Fatal(err)
	}
	links, peer := seen.now()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", peer)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if answer, _ := io.ReadAll(conn); string(answer) != "\x15\x03\x03\x00\x02\x02\x74" {
		t.Errorf("without a key: answered %q", answer)
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(o.Socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	status := func() raftlock.Status {
		out, err := client.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if out := status(); len(out.Keys) != 1 || out.Plaintext {
		t.Errorf("%+v", out)
	}
	until := func(what string, is func() bool) {
		t.Helper()
		for poll := time.NewTicker(20 * time.Millisecond); !is(); {
			select {
			case <-poll.C:
			case <-ctx.Done():
				t.Fatalf("not in time: %s", what)
			}
		}
	}
	write(t, o.KeyFile, old+fresh)
	until("the new key is read, and the next step is shown", func() bool {
		next := strings.Join(status().Outlook, "\n")
		return strings.Contains(next, "the line of "+status().Keys[0].ID+" can be taken out")
	})
	write(t, o.KeyFile, fresh)
	until("the agent has a new link to the leader", func() bool { now, _ := seen.now(); return now > links })
	if next, err := s.Lock(ctx, "y"); err != nil || !next.Valid() || !held.Valid() {
		t.Errorf("%v; the first lock is valid: %t", err, held.Valid())
	}
	if err := s.Close(ctx); err != nil {
		t.Error(err)
	}
}

// The log warns of a certificate that was not renewed in time, and again each day.
func TestWatchExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, warned := time.Now(), []time.Duration{}
		soon := func() bool { // it is renewed after three days, and not a second time
			at := time.Since(begun)
			return at >= time.Hour && at < 72*time.Hour || at >= 80*time.Hour
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Hour)
		defer cancel()
		watchExpiry(ctx, soon, func() { warned = append(warned, time.Since(begun)) })
		if want := []time.Duration{time.Hour, 25 * time.Hour, 49 * time.Hour, 80 * time.Hour}; !slices.Equal(warned, want) {
			t.Errorf("warned at %v, want %v", warned, want)
		}
	})
}
