package raftlock

import (
	"context"
	"sync"
	"testing"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

const ok = raftlockv1.Reason_REASON_OK

// host is the clock of the agent and of the process. It shows the time of the test's
// bubble, plus the pauses in which the clock went on and no timer ran.
type host struct {
	start time.Time
	mu    sync.Mutex
	extra time.Duration
}

func newHost() *host { return &host{start: time.Now(), extra: time.Hour} }

func (h *host) now() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.start) + h.extra
}

func (h *host) jump(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.extra += d
}

// fake is an agent with one session, on virtual time. It fails the test if the client breaks the protocol.
type fake struct {
	*fakeagent.Session
	t    testing.TB
	host *host
}

func newFake(t testing.TB) *fake {
	f := &fake{t: t, host: newHost()}
	f.Session = fakeagent.New(func() time.Duration { return f.host.now() }, func(format string, args ...any) { t.Errorf(format, args...) }).NewSession()
	f.VirtualTime = true
	return f
}

func (f *fake) dial(context.Context) (Stream, error) {
	st, err := f.Dial()
	if err != nil {
		return nil, err
	}
	return st, nil
}

// session opens a session with f.
func (f *fake) session(opts ...Option) *Session {
	f.t.Helper()
	s, err := NewSession(context.Background(), append([]Option{WithDialer(f.dial), WithClock(f.host.now)}, opts...)...)
	if err != nil {
		f.t.Fatalf("open: %v", err)
	}
	f.t.Cleanup(func() { // for a test that failed halfway
		s.stop()
		s.goroutines.Wait()
		s.finish(ErrSessionEnded)
	})
	return s
}

func (f *fake) tellEnded(r raftlockv1.Reason) { f.Tell(&raftlockv1.Ended{Reason: r}) }

func (f *fake) wantNoLeftovers() {
	f.t.Helper()
	if left := f.Leftovers(); left != nil {
		f.t.Errorf("left in the cluster: %v", left)
	}
}

func newClient(t testing.TB, opts ...Option) *Client {
	t.Helper()
	c, err := NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// clientOf returns a client of a socket, and closes it when the test ends.
func clientOf(t testing.TB, path string, opts ...Option) *Client {
	c := newClient(t, append(opts, WithSocket(path))...)
	t.Cleanup(func() { _ = c.Close() })
	return c
}
