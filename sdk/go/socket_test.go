package raftlock

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

func TestOverTheSocket(t *testing.T) {
	defer goleak.VerifyNone(t)
	path := filepath.Join(t.TempDir(), "agent%20?.sock")
	t.Setenv("RAFTLOCK_SOCKET", path)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()

	opened := make(chan *Session)
	go func() {
		s, err := NewSession(ctx)
		if err != nil {
			t.Error(err)
		}
		opened <- s
	}()
	clock, err := hostClock()
	if err != nil {
		t.Fatal(err)
	}
	agent := fakeagent.New(clock, t.Errorf)
	stop := fakeagent.Serve(t, path, agent)
	s := <-opened
	l, err := s.Lock(ctx, "a")
	if err != nil || !l.Valid() {
		t.Fatalf("lock: %v", err)
	}

	// The agent restarts.
	stop()
	stop = fakeagent.Serve(t, path, agent)
	defer stop()
	if err := l.Unlock(ctx); err != nil {
		t.Errorf("unlock: %v", err)
	}
	if err := s.Close(ctx); err != nil {
		t.Errorf("close: %v", err)
	}
	if got, want := strings.Join(agent.Events(), ", "), "open, grant a 1, release a 1, end"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNobodyOnTheSocket(t *testing.T) {
	defer goleak.VerifyNone(t)
	path := filepath.Join(t.TempDir(), "nobody.sock")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := NewSession(ctx, WithSocket(path))
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), path) {
		t.Errorf("%v", err)
	}
}
