package locker_test

import (
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/locker"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// bound is longer than anything here takes.
const bound = time.Minute

var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../../..", &bin))
}

func open(t *testing.T, agent *devagent.Agent) *raftlock.Session {
	t.Helper()
	s, err := raftlock.NewSession(t.Context(), raftlock.WithSocket(agent.Socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(t.Context()) })
	return s
}

// panicOf returns what do panics with, or "".
func panicOf(do func()) (said string) {
	defer func() {
		if p := recover(); p != nil {
			said = p.(string)
		}
	}()
	do()
	return ""
}

func TestLocker(t *testing.T) {
	agent := devagent.Start(t, bin)
	t.Run("one at a time", func(t *testing.T) {
		fail := func(err error) { t.Errorf("lost: %v", err) }
		shared := locker.New(open(t, agent), "count", fail)
		lockers := []sync.Locker{shared, shared, locker.New(open(t, agent), "count", fail)}
		n := 0 // the race detector and the sum both notice two at a time
		var all sync.WaitGroup
		for _, l := range lockers {
			all.Go(func() {
				for range 10 {
					l.Lock()
					n++
					l.Unlock()
				}
			})
		}
		all.Wait()
		if n != 30 {
			t.Errorf("counted %d of 30", n)
		}
	})
	t.Run("tokens rise", func(t *testing.T) {
		l := locker.New(open(t, agent), "token", nil)
		if _, err := l.Token(); !errors.Is(err, raftlock.ErrReleased) {
			t.Errorf("before Lock: %v", err)
		}
		var last uint64
		for range 2 {
			l.Lock()
			token, err := l.Token()
			if err != nil || token <= last {
				t.Errorf("token %d after %d: %v", token, last, err)
			}
			last = token
			l.Unlock()
		}
	})
	t.Run("lost", func(t *testing.T) {
		s, lost := open(t, agent), make(chan error, 2)
		l := locker.New(s, "lost", func(err error) { lost <- err })
		l.Lock()
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-lost:
			if !errors.Is(err, raftlock.ErrLost) {
				t.Errorf("the reason is %v", err)
			}
		case <-time.After(bound):
			t.Fatal("nobody was told that the lock is lost")
		}
		if _, err := l.Token(); !errors.Is(err, raftlock.ErrLost) {
			t.Errorf("token after the loss: %v", err)
		}
		l.Unlock()
		if len(lost) > 0 {
			t.Errorf("told twice: %v", <-lost)
		}
		for range 2 { // the first panic must leave nothing locked
			if said := panicOf(l.Lock); !strings.Contains(said, "session ended") {
				t.Errorf("Lock without a session panics with %q", said)
			}
		}
	})
	t.Run("wrong use", func(t *testing.T) {
		s := open(t, agent)
		if said := panicOf(locker.New(s, "never", nil).Unlock); !strings.Contains(said, "not locked") {
			t.Errorf("Unlock without Lock panics with %q", said)
		}
		if said := panicOf(locker.New(s, "", nil).Lock); !strings.Contains(said, "invalid") {
			t.Errorf("Lock without a name panics with %q", said)
		}
	})
}
