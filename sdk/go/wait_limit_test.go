package raftlock

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTryWithAMinimumTimeGivesUp(t *testing.T) {
	const cancelled = time.Hour
	for name, c := range map[string]struct{ atLeast, deadline, want time.Duration }{
		"half":               {time.Minute, 0, 30 * time.Second},
		"not before 5 s":     {2 * time.Second, 0, 5 * time.Second},
		"a later deadline":   {time.Minute, 2 * time.Minute, 30 * time.Second},
		"a shorter deadline": {time.Minute, time.Second, time.Second},
		"no minimum time":    {0, 0, cancelled},
	} {
		check := func(t *testing.T, try func(context.Context, string, ...LockOption) (*Lock, error)) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer time.AfterFunc(cancelled, cancel).Stop()
			if c.deadline > 0 {
				var stop context.CancelFunc
				ctx, stop = context.WithTimeout(ctx, c.deadline)
				defer stop()
			}
			began := time.Now()
			_, err := try(ctx, "a", WithHoldAtLeast(c.atLeast))
			if time.Since(began) != c.want || !errors.Is(err, ErrCancelled) || errors.Is(err, context.DeadlineExceeded) != (c.want != cancelled) {
				t.Fatalf("after %v, want %v: %v", time.Since(began), c.want, err)
			}
			if strings.Contains(err.Error(), "gives up after "+c.want.String()) != (c.want != c.deadline && c.atLeast > 0) {
				t.Errorf("the error is %q", err)
			}
		}
		t.Run(name+"/no agent", func(t *testing.T) {
			withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
				a.current.Load().Away = true
				check(t, c.TryLock)
			})
		})
		t.Run(name+"/no answer", func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				f.With(func() { f.Deaf = true })
				check(t, s.TryLock)
			})
		})
	}
}

func TestLimitOfATryEndsNeitherItsLockNorAWait(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		tried := granted(t)(s.TryLock(t.Context(), "a", WithHoldAtLeast(time.Second)))
		f.OtherTakes("b")
		time.AfterFunc(time.Minute, func() { f.OtherLeaves("b") })
		granted(t)(s.Lock(t.Context(), "b", WithHoldAtLeast(time.Second)))
		if err := tried.Context().Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestPlainTryWithAMinimumTimeGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, WithSocket("/nonexistent/raftlock.sock"))
		defer func() { _ = c.Close() }()
		began := time.Now()
		_, err := c.Acquire(t.Context(), PlainAcquire{Lock: "a", HoldAtLeast: 12 * time.Second})
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != 6*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestWithWaitAtMostLimitsEveryLockCall(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		ctx, limit := t.Context(), WithWaitAtMost(time.Second)
		free := granted(t)(c.Lock(ctx, "free", limit))
		s, busy := free.session, []string{"busy"}
		a.current.Load().OtherTakes("busy")
		for name, call := range map[string]func() error{
			"Client.Lock":     func() error { return errorOf(c.Lock(ctx, "busy", limit)) },
			"Client.LockAll":  func() error { return errorOf(c.LockAll(ctx, busy, limit)) },
			"Session.Lock":    func() error { return errorOf(s.Lock(ctx, "busy", limit)) },
			"Session.LockAll": func() error { return errorOf(s.LockAll(ctx, busy, limit)) },
		} {
			began := time.Now()
			if err := call(); !errors.Is(err, ErrBusy) || time.Since(began) != time.Second {
				t.Errorf("%s after %v: %v", name, time.Since(began), err)
			}
		}
		if err := free.Context().Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestWithWaitAtMostOnlyShortensTheLimitOfATry(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		a.current.Load().Away = true
		for limit, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: 30 * time.Second} {
			began := time.Now()
			_, err := c.TryDo(t.Context(), "a", neverCalled(t), WithHoldAtLeast(time.Minute), WithWaitAtMost(limit))
			if !errors.Is(err, ErrUnavailable) || time.Since(began) != want {
				t.Errorf("after %v, want %v: %v", time.Since(began), want, err)
			}
		}
	})
}
