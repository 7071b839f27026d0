package raftlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

var errOfWork = errors.New("the work has failed")

func neverCalled(t *testing.T) func(context.Context, *Lock) error {
	return func(context.Context, *Lock) error {
		t.Error("the work was called")
		return nil
	}
}

func TestDoHoldsTheLockForTheWork(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
		f := a.current.Load()
		f.OtherTakes("a")
		time.AfterFunc(time.Second, func() { f.OtherLeaves("a") })
		for _, want := range []error{nil, errOfWork} {
			err := c.Do(t.Context(), "a", func(ctx context.Context, l *Lock) error {
				time.Sleep(time.Hour)
				if !l.Valid() || f.Holder("a") != l.seq || ctx.Err() != nil {
					t.Errorf("valid %v, holder %d, told %v", l.Valid(), f.Holder("a"), ctx.Err())
				}
				if err := granted(t)(c.LockAgain(ctx, "a")).Unlock(ctx); err != nil {
					t.Error(err)
				}
				return want
			}, WithWaitAtMost(time.Minute))
			if err != want || f.Holder("a") != 0 || log.has("WARN", "") {
				t.Errorf("got %v, want %v; holder %d\n%s", err, want, f.Holder("a"), log)
			}
		}
	})
}

func TestDoKeepsTheLockUntilWorkThatWasToldReturns(t *testing.T) {
	for name, c := range map[string]struct {
		tell func(*fake, *Client, *Lock, context.CancelFunc)
		want error
	}{
		"cancelled": {func(_ *fake, _ *Client, _ *Lock, cancel context.CancelFunc) { cancel() }, context.Canceled},
		"deadline":  {func(*fake, *Client, *Lock, context.CancelFunc) { time.Sleep(time.Minute) }, context.DeadlineExceeded},
		"closed":    {func(_ *fake, c *Client, _ *Lock, _ context.CancelFunc) { go func() { _ = c.Close() }() }, ErrClosed},
		"revoked": {func(f *fake, _ *Client, l *Lock, _ context.CancelFunc) {
			f.Tell(&raftlockv1.Update{
				Standing: &raftlockv1.Standing{Seq: l.seq, Token: l.token, State: raftlockv1.Standing_STATE_HELD, Revoked: true}})
		}, ErrRevoked},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(t *testing.T, a *fakes, client *Client, _ *logBook) {
				f := a.current.Load()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				err := client.Do(ctx, "a", func(ctx context.Context, l *Lock) error {
					c.tell(f, client, l, cancel)
					<-ctx.Done()
					if time.Sleep(time.Second); !l.Valid() || f.Holder("a") == 0 {
						t.Errorf("valid %v, holder %d", l.Valid(), f.Holder("a"))
					}
					return ctx.Err()
				})
				if synctest.Wait(); !errors.Is(err, c.want) || errors.Is(err, ErrLost) || f.Holder("a") != 0 {
					t.Errorf("holder %d: %v", f.Holder("a"), err)
				}
			})
		})
	}
}

func TestDoReportsALoss(t *testing.T) {
	for _, returned := range []error{nil, errOfWork, context.Canceled} {
		withClient(t, func(t *testing.T, _ *fakes, c *Client, _ *logBook) {
			ran, err := c.TryDo(t.Context(), "a", func(ctx context.Context, l *Lock) error {
				if <-l.Context().Done(); !errors.Is(context.Cause(ctx), ErrLost) {
					t.Errorf("the work is told %v", context.Cause(ctx))
				}
				return returned
			}, WithHoldAtMost(time.Second))
			if !ran || !errors.Is(err, ErrLost) || returned != nil && !errors.Is(err, returned) {
				t.Errorf("the work returned %v, and TryDo %v, %v", returned, ran, err)
			}
		})
	}
}

func TestDoReportsNoFailureIfOnlyItsReleaseIsLate(t *testing.T) {
	for name, end := range map[string]func(*Client, context.CancelFunc){
		"cancelled": func(_ *Client, cancel context.CancelFunc) { cancel() },
		"closed":    func(c *Client, _ context.CancelFunc) { _ = c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
				f := a.current.Load()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if err := c.Do(ctx, "a", func(context.Context, *Lock) error {
					f.With(func() { f.Deaf = true })
					time.AfterFunc(time.Second, func() { end(c, cancel) })
					return nil
				}); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestDoReleasesTheLockAtAPanic(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		defer func() {
			if got := recover(); got != errOfWork || a.current.Load().Holder("a") != 0 {
				t.Errorf("recovered %v; holder %d", got, a.current.Load().Holder("a"))
			}
		}()
		_ = c.Do(t.Context(), "a", func(context.Context, *Lock) error { panic(errOfWork) })
	})
}

func TestDoWithoutTheLock(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
		f, ctx := a.current.Load(), t.Context()
		f.OtherTakes("busy")
		if ran, err := c.TryDo(ctx, "busy", neverCalled(t)); ran || err != nil {
			t.Errorf("a try of a held lock: %v, %v", ran, err)
		}
		if ran, err := c.TryDo(ctx, "a", func(context.Context, *Lock) error { return ErrHeld }); !ran || err != ErrHeld {
			t.Errorf("work that finds another lock held: %v, %v", ran, err)
		}
		began := time.Now()
		if err := c.Do(ctx, "busy", neverCalled(t), WithWaitAtMost(time.Minute)); !errors.Is(err, ErrBusy) || time.Since(began) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		for _, err := range []error{c.Do(ctx, "a", nil), c.Do(ctx, "", neverCalled(t)), c.Do(ctx, "a", neverCalled(t), WithWaitAtMost(0))} {
			if !errors.Is(err, ErrInvalid) {
				t.Errorf("bad input: %v", err)
			}
		}
		f.With(func() { f.Away = true })
		f.BreakStream()
		ran, err := c.TryDo(ctx, "a", neverCalled(t), WithWaitAtMost(7*time.Second))
		if synctest.Wait(); ran || !errors.Is(err, ErrUnavailable) || !log.has("WARN", "still waiting") {
			t.Errorf("without an agent: %v, %v\n%s", ran, err, log)
		}
	})
}

func TestDoBeginsNoWorkDuringClose(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		f := a.current.Load()
		_, end := beginWork(t, c)
		defer end()
		f.OtherTakes("busy")
		waited := make(chan error)
		go func() { waited <- c.Do(t.Context(), "busy", neverCalled(t)) }()
		synctest.Wait()
		go func() { _ = c.Close() }()
		synctest.Wait()
		began := time.Now()
		later := c.Do(t.Context(), "busy", neverCalled(t))
		f.OtherLeaves("busy")
		for _, err := range []error{later, <-waited} {
			if synctest.Wait(); !errors.Is(err, ErrClosed) || f.Holder("busy") != 0 || time.Since(began) > 0 {
				t.Errorf("holder %d after %v: %v", f.Holder("busy"), time.Since(began), err)
			}
		}
	})
}
