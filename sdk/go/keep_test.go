package raftlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// beginWork takes the lock "work" for managed work, and returns the function that ends that work.
func beginWork(t *testing.T, c *Client, opts ...LockOption) (l *Lock, end func()) {
	l = granted(t)(c.Lock(t.Context(), "work", opts...))
	w, err := c.work.Begin(t.Context(), l, ErrRevoked)
	if err != nil {
		t.Fatal(err)
	}
	return l, func() { w.End(t.Context()) }
}

func TestCloseKeepsAllLocksForWorkThatRuns(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
		f := a.current.Load()
		work, end := beginWork(t, c)
		other := granted(t)(c.Lock(t.Context(), "other"))
		again := granted(t)(c.LockAgain(work.Context(), "work"))
		f.OtherTakes("busy")
		waited := make(chan error, 1)
		go func() { waited <- errorOf(c.Lock(t.Context(), "busy")) }()

		began := time.Now()
		if err := errors.Join(c.Close(), c.Close()); err != nil || time.Since(began) != DefaultGrace {
			t.Fatalf("Close took %v: %v", time.Since(began), err)
		}
		for _, err := range []error{<-waited, errorOf(c.TryLock(t.Context(), "new"))} {
			if !errors.Is(err, ErrClosed) {
				t.Errorf("a call after Close: %v", err)
			}
		}
		for _, l := range []*Lock{work, again, other} {
			wantLost(t, l)
			l.Discard()
			if err := l.Unlock(t.Context()); !errors.Is(err, ErrLost) {
				t.Errorf("unlock: %v", err)
			}
		}
		f.OtherLeaves("busy")
		f.BreakStream() // a resume lists the locks
		time.Sleep(time.Hour)
		if f.Holder("work") == 0 || f.Holder("other") == 0 || f.Holder("busy") != 0 || log.has("WARN", "lock lost") {
			t.Errorf("holders: work %d, other %d, busy %d\n%s", f.Holder("work"), f.Holder("other"), f.Holder("busy"), log)
		}
		end()
		if synctest.Wait(); f.Holder("work") != 0 || f.Holder("other") != 0 {
			t.Errorf("after the work: work %d, other %d", f.Holder("work"), f.Holder("other"))
		}
	})
}

func TestKeptLocksEndWithTheLockOfTheWork(t *testing.T) {
	for name, event := range map[string]func(*testing.T, *fake, *Lock){
		"maximum time": func(*testing.T, *fake, *Lock) { time.Sleep(time.Minute) },
		"revoked": func(t *testing.T, f *fake, l *Lock) {
			f.Tell(&raftlockv1.Update{
				Standing: &raftlockv1.Standing{Seq: l.seq, Token: l.token, State: raftlockv1.Standing_STATE_HELD, Revoked: true}})
			if synctest.Wait(); f.Holder("work") == 0 || f.Holder("other") == 0 {
				t.Errorf("before the deadline: work %d, other %d", f.Holder("work"), f.Holder("other"))
			}
			time.Sleep(DefaultTTL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
				f := a.current.Load()
				work, end := beginWork(t, c, WithHoldAtMost(time.Minute))
				defer end()
				granted(t)(c.Lock(t.Context(), "other"))
				if err := c.Close(); err != nil || f.Holder("work") == 0 {
					t.Fatalf("holder %d: %v", f.Holder("work"), err)
				}
				event(t, f, work)
				if synctest.Wait(); f.Holder("work") != 0 || f.Holder("other") != 0 || !log.has("WARN", name) {
					t.Errorf("holders: work %d, other %d\n%s", f.Holder("work"), f.Holder("other"), log)
				}
			})
		})
	}
}

// forEachClose runs a story with a client and with a session. closeAll returns how long Close took.
func forEachClose(t *testing.T, story func(t *testing.T, f *fake, s *Session, closeAll func() time.Duration)) {
	timed := func(t *testing.T, closeAll func() error) func() time.Duration {
		return func() time.Duration {
			began := time.Now()
			if err := closeAll(); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}
	}
	t.Run("client", func(t *testing.T) {
		withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
			first := granted(t)(c.Lock(t.Context(), "first"))
			first.StartUnlock()
			story(t, a.current.Load(), first.session, timed(t, c.Close))
		})
	})
	t.Run("session", func(t *testing.T) {
		bubble(t, func(t *testing.T, f *fake, s *Session) {
			story(t, f, s, timed(t, func() error { return s.Close(t.Context()) }))
		})
	})
}

func TestCloseWaitsForTheUnlockOfEachHandle(t *testing.T) {
	forEachClose(t, func(t *testing.T, f *fake, s *Session, closeAll func() time.Duration) {
		ctx := t.Context()
		outer, discarded := mustLock(t, s, "a"), mustLock(t, s, "b")
		inner := granted(t)(s.LockAgain(outer.Context(), "a"))
		several, err := s.LockAll(ctx, []string{"c", "d"})
		if err != nil {
			t.Fatal(err)
		}
		f.OtherTakes("busy")
		waited, took := make(chan error, 1), make(chan time.Duration, 2)
		go func() { waited <- errorOf(s.Lock(ctx, "busy")) }()
		synctest.Wait()
		for range 2 {
			go func() { took <- closeAll() }()
		}
		if err := <-waited; !errors.Is(err, ErrSessionEnded) {
			t.Errorf("a wait: %v", err)
		}
		for _, step := range []struct {
			unlock func()
			name   string
			frees  bool
		}{
			{func() { wantLost(t, outer); wantLost(t, outer) }, "a", false},
			{func() { wantLost(t, inner) }, "a", true},
			{discarded.Discard, "b", true},
			{func() { _ = several.Unlock(ctx) }, "d", true},
		} {
			if time.Sleep(time.Second); f.Holder(step.name) == 0 || several.Valid() || inner.Context().Err() == nil {
				t.Errorf("before the unlock of %s: holder %d, valid %v", step.name, f.Holder(step.name), several.Valid())
			}
			step.unlock()
			if synctest.Wait(); (f.Holder(step.name) == 0) != step.frees {
				t.Errorf("after the unlock of %s: holder %d", step.name, f.Holder(step.name))
			}
		}
		if first, second := <-took, <-took; first != 4*time.Second || second != first {
			t.Errorf("Close took %v and %v", first, second)
		}
	})
}

func TestCloseFreesAHandleAfterTheGrace(t *testing.T) {
	forEachClose(t, func(t *testing.T, f *fake, s *Session, closeAll func() time.Duration) {
		mustLock(t, s, "a")
		mustLock(t, s, "b")
		if took := closeAll(); took != DefaultGrace || f.Holder("a") != 0 || f.Holder("b") != 0 || closeAll() != 0 {
			t.Errorf("Close took %v; holders %d and %d", took, f.Holder("a"), f.Holder("b"))
		}
	})
}

func TestCloseDoesNotWaitForALostLock(t *testing.T) {
	forEachClose(t, func(t *testing.T, _ *fake, s *Session, closeAll func() time.Duration) {
		granted(t)(s.Lock(t.Context(), "a", WithHoldAtMost(time.Second)))
		if took := closeAll(); took != time.Second {
			t.Errorf("Close took %v", took)
		}
	})
}

func TestOneGraceCoversWorkAndHandles(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
		_, end := beginWork(t, c)
		other := granted(t)(c.Lock(t.Context(), "other"))
		time.AfterFunc(3*time.Second, func() {
			if !other.Valid() {
				t.Error("the work cannot use its other lock during the grace")
			}
			end()
		})
		began := time.Now()
		if err := c.Close(); err != nil || time.Since(began) != DefaultGrace || a.current.Load().Holder("other") != 0 ||
			!log.has("WARN", "not released within the grace") {
			t.Errorf("Close took %v: %v\n%s", time.Since(began), err, log)
		}
	})
}

func TestHandleKeepsItsGraceIfCloseCannotWait(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		mustLock(t, s, "a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if time.Sleep(DefaultGrace - time.Second - time.Millisecond); f.Holder("a") == 0 {
			t.Error("free during the grace")
		}
		time.Sleep(time.Millisecond)
		if synctest.Wait(); f.Holder("a") != 0 {
			t.Error("held after the grace")
		}
	})
}

func TestCloseNowWaitsForNothing(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		f := a.current.Load()
		_, end := beginWork(t, c)
		defer end()
		granted(t)(c.Lock(t.Context(), "other"))
		began := time.Now()
		if err := c.closeNow(); err != nil || time.Since(began) > 0 || f.Holder("work") != 0 || f.Holder("other") != 0 {
			t.Errorf("%v after %v; holders: work %d, other %d", err, time.Since(began), f.Holder("work"), f.Holder("other"))
		}
	})
}
