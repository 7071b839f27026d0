package raftlock

import (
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
		f.strangerTakes("busy")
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
		f.strangerLeaves("busy")
		f.breakStream() // a resume lists the locks
		time.Sleep(time.Hour)
		if f.holder("work") == 0 || f.holder("other") == 0 || f.holder("busy") != 0 || log.has("WARN", "lock lost") {
			t.Errorf("holders: work %d, other %d, busy %d\n%s", f.holder("work"), f.holder("other"), f.holder("busy"), log)
		}
		end()
		if synctest.Wait(); f.holder("work") != 0 || f.holder("other") != 0 {
			t.Errorf("after the work: work %d, other %d", f.holder("work"), f.holder("other"))
		}
	})
}

func TestKeptLocksEndWithTheLockOfTheWork(t *testing.T) {
	for name, event := range map[string]func(*testing.T, *fake, *Lock){
		"maximum time": func(*testing.T, *fake, *Lock) { time.Sleep(time.Minute) },
		"revoked": func(t *testing.T, f *fake, l *Lock) {
			f.tell(&raftlockv1.SessionResponse{Response: &raftlockv1.SessionResponse_Update{Update: &raftlockv1.Update{
				Standing: &raftlockv1.Standing{Seq: l.seq, Token: l.token, State: raftlockv1.Standing_STATE_HELD, Revoked: true}}}})
			if synctest.Wait(); f.holder("work") == 0 || f.holder("other") == 0 {
				t.Errorf("before the deadline: work %d, other %d", f.holder("work"), f.holder("other"))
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
				if err := c.Close(); err != nil || f.holder("work") == 0 {
					t.Fatalf("holder %d: %v", f.holder("work"), err)
				}
				event(t, f, work)
				if synctest.Wait(); f.holder("work") != 0 || f.holder("other") != 0 || !log.has("WARN", name) {
					t.Errorf("holders: work %d, other %d\n%s", f.holder("work"), f.holder("other"), log)
				}
			})
		})
	}
}
