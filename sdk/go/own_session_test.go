package raftlock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// fakes is an agent that a client can open several sessions with: a fake knows only one.
type fakes struct {
	t       *testing.T
	host    *host
	current atomic.Pointer[fake]
}

// expire ends the session, and lets the next one begin with a new fake.
func (a *fakes) expire() *fake {
	next := newFake(a.t)
	next.host = a.host
	if old := a.current.Swap(next); old != nil {
		old.tellEnded(raftlockv1.Reason_REASON_EXPIRED)
	}
	return next
}

func withClient(t *testing.T, story func(t *testing.T, a *fakes, c *Client, log *logBook), opts ...Option) {
	synctest.Test(t, func(t *testing.T) {
		a, log := &fakes{t: t, host: newHost()}, new(logBook)
		a.expire()
		c := newClient(t, append(opts, WithClock(a.host.now), WithLogger(log.logger()),
			WithDialer(func(ctx context.Context) (Stream, error) { return a.current.Load().dial(ctx) }))...)
		defer func() { _ = c.Close() }()
		story(t, a, c, log)
	})
}

func TestClientOpensAnotherSession(t *testing.T) {
	calls := map[string]func(*Client, context.Context, string, ...LockOption) (*Lock, error){
		"Lock": (*Client).Lock, "TryLock": (*Client).TryLock, "RLock": (*Client).RLock,
		"TryRLock": (*Client).TryRLock, "LockAgain": (*Client).LockAgain,
		"LockAll": func(c *Client, ctx context.Context, name string, _ ...LockOption) (*Lock, error) {
			all, err := c.LockAll(ctx, []string{name, "other"})
			if err != nil {
				return nil, err
			}
			return all[0], nil
		},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
				first, err := call(c, t.Context(), "a")
				if err != nil {
					t.Fatal(err)
				}
				a.expire()
				second, err := call(c, t.Context(), "a") // the client may not have heard of the end yet
				if err != nil || !second.Valid() || first.Valid() {
					t.Fatalf("after the session's end: %v; the first handle is valid: %v", err, first.Valid())
				}
				if _, err := c.LockAgain(first.Context(), "a"); !errors.Is(err, ErrLost) {
					t.Errorf("entered a lost lock: %v", err)
				}
				synctest.Wait()
				if !log.has("lock lost", "lock=a", "expired") {
					t.Errorf("the loss is not logged: %s", log)
				}
			})
		})
	}
}

func TestClientWaitsOnInAnotherSession(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		a.current.Load().OtherTakes("a")
		got := make(chan error)
		go func() { _, err := c.Lock(t.Context(), "a"); got <- err }()
		synctest.Wait()
		next := a.expire()
		if err := <-got; err != nil || next.Holder("a") == 0 {
			t.Errorf("the waiting call: %v", err)
		}
	})
}

func TestASessionThatExpiresWhileItIsOpenedIsOpenedAgain(t *testing.T) {
	for reason, want := range map[raftlockv1.Reason]error{
		raftlockv1.Reason_REASON_SESSION_ENDED: nil,
		raftlockv1.Reason_REASON_EXPIRED:       nil,
		raftlockv1.Reason_REASON_DENIED:        ErrDenied,
		raftlockv1.Reason_REASON_LIMIT:         ErrLimit,
	} {
		for _, call := range []string{"Session", "Lock"} {
			withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
				next := newFake(t)
				next.host = a.host
				a.current.Load().Attach = func(answer *raftlockv1.Attached) {
					answer.Reason = reason
					a.current.Store(next)
				}
				var s *Session
				var err error
				if call == "Lock" {
					_, err = c.Lock(t.Context(), "a")
				} else if s, err = c.Session(t.Context()); err == nil {
					err = s.Close(t.Context())
				}
				if !errors.Is(err, want) {
					t.Errorf("%s after %v: %v, want %v", call, reason, err, want)
				}
			})
		}
	}
}

func TestAWaitAtTheAdminSocketWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(logBook)
		c, _ := NewClient(WithLogger(log.logger()), WithClock(newHost().now), WithDialer(func(context.Context) (Stream, error) {
			return nil, withSocketHint(status.Error(codes.Unimplemented, "unknown service raftlock.v1.RaftLock"))
		}))
		defer func() { _ = c.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock(ctx, "a")
		synctest.Wait()
		if !strings.Contains(err.Error(), "admin socket") || strings.Count(log.String(), "cannot open a session") != 1 {
			t.Errorf("the error is %q, and the log has:\n%s", err, log)
		}
	})
}

// Queued describes the request in which the time ran out.
func TestQueuedAfterTheEndOfASession(t *testing.T) {
	for left, want := range map[time.Duration]bool{time.Millisecond: true, time.Second: false} {
		withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
			a.current.Load().OtherTakes("a")
			time.AfterFunc(time.Second, func() {
				next := a.expire()
				next.With(func() { next.Away = true })
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second+left)
			defer cancel()
			_, err := c.Lock(ctx, "a")
			if e, ok := errors.AsType[*Error](err); !ok || e.Queued != want || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("with %v left: %#v, want a timeout with Queued %v", left, e, want)
			}
		})
	}
}

func TestClientAsksAgainAfterALateGrant(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		f := a.current.Load()
		f.With(func() { f.Silent = true })
		f.OtherTakes("a")
		time.AfterFunc(DefaultTTL, func() { f.OtherLeaves("a") })
		time.AfterFunc(DefaultTTL+time.Second, func() { f.With(func() { f.Silent = false }) })
		if l, err := c.Lock(t.Context(), "a"); err != nil || !l.Valid() {
			t.Error(err)
		}
	})
}

func TestClientReportsTheLateGrantOfATry(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		f := a.current.Load()
		f.With(func() { f.Silent = true })
		if _, err := c.Lock(t.Context(), "opens the session"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(DefaultTTL)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.TryLock(ctx, "a"); !errors.Is(err, ErrLost) {
			t.Error(err)
		}
	})
}

func TestClientReportsAMaximumTimeThatEndsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, granting := newFake(t), atomic.Bool{}
		c, _ := NewClient(WithDialer(f.dial), WithLogger(new(logBook).logger()), WithClock(func() time.Duration {
			now := f.host.now()
			if granting.CompareAndSwap(true, false) {
				f.host.jump(time.Millisecond)
			}
			return now
		}))
		defer func() { _ = c.Close() }()
		f.OtherTakes("a")
		time.AfterFunc(time.Second+time.Millisecond, func() {
			synctest.Wait()
			granting.Store(true)
			f.OtherLeaves("a")
		})
		if _, err := c.Lock(t.Context(), "a", WithHoldAtMost(time.Millisecond)); !errors.Is(err, ErrLost) {
			t.Error(err)
		}
	})
}

func TestThousandsWaitOnInAnotherSession(t *testing.T) {
	needs.Slow(t)
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		a.current.Load().OtherTakes("a")
		var callers sync.WaitGroup
		for range unansweredMax + 2 {
			callers.Go(func() {
				if l, err := c.Lock(t.Context(), "a"); err != nil {
					t.Error(err)
				} else {
					_ = l.Unlock(t.Context())
				}
			})
			synctest.Wait()
		}
		next := a.expire()
		synctest.Wait()
		if _, err := c.Lock(t.Context(), "opens the session"); err != nil {
			t.Fatal(err)
		}
		next.With(func() { next.Deaf = true })
		time.Sleep(3 * reopenPause)
		next.With(func() { next.Deaf = false })
		next.BreakStream() // all requests are sent again
		callers.Wait()
	})
}

// The agent comes late. Callers with short deadlines share one opening, which outlives them.
func TestClientOpensOneSession(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		f := a.current.Load()
		f.With(func() { f.Shy = true })
		var callers sync.WaitGroup
		for range 5 {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := c.TryLock(ctx, "a")
				if e, _ := errors.AsType[*Error](err); !errors.Is(err, context.DeadlineExceeded) || e.Applied != AppliedNo || !strings.HasPrefix(err.Error(), `lock "a"`) {
					t.Errorf("without an answer: %v", err)
				}
			})
		}
		callers.Wait()
		if _, err := c.Lock(t.Context(), "a", WithPermits(0)); !errors.Is(err, ErrInvalid) {
			t.Errorf("a mistake without an agent: %v", err)
		}
		f.With(func() { f.Shy = false })
		f.BreakStream()
		if _, err := c.TryLock(t.Context(), "a"); err != nil {
			t.Error(err)
		}
		if sent := f.Sent(); !slices.Equal(sent, []string{"open", "open", "acquire"}) {
			t.Errorf("sent %v", sent)
		}
	})
}

func TestClientOutlivesARefusedSession(t *testing.T) {
	for want, refuse := range map[error]func(*raftlockv1.Attached){
		ErrLimit: func(a *raftlockv1.Attached) { a.Reason = raftlockv1.Reason_REASON_LIMIT },
		ErrClock: func(a *raftlockv1.Attached) { a.ClockNanos = 1 },
	} {
		withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
			a.current.Load().Attach = refuse
			if _, err := c.Lock(t.Context(), "a"); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			a.expire()
			if _, err := c.Lock(t.Context(), "a"); err != nil {
				t.Errorf("after %v: %v", want, err)
			}
		})
	}
}

func TestClientCloseEndsOnlyItsOwnSession(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
		other := newFake(t)
		other.host = a.host
		s, err := c.Session(t.Context(), WithDialer(other.dial))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(t.Context()) }()
		kept := mustLock(t, s, "a")
		own := granted(t)(c.Lock(t.Context(), "b"))
		waiting := make(chan error)
		go func() { _, err := c.Lock(t.Context(), "b"); waiting <- err }()
		synctest.Wait()
		if err := errors.Join(c.Close(), c.Close()); err != nil || own.Valid() || !kept.Valid() || a.current.Load().Leftovers() != nil {
			t.Errorf("close: %v; valid: its own %v, the other %v", err, own.Valid(), kept.Valid())
		}
		_, late := c.TryLock(t.Context(), "c")
		if err := <-waiting; !errors.Is(err, ErrClosed) || !errors.Is(late, ErrClosed) {
			t.Errorf("a waiting call: %v; a later one: %v", err, late)
		}
	})
}

func TestClientCloseWithoutAnAgent(t *testing.T) {
	for _, opened := range []bool{false, true} {
		withClient(t, func(t *testing.T, a *fakes, c *Client, _ *logBook) {
			f, limit := a.current.Load(), time.Duration(0)
			if opened {
				if _, err := c.Lock(t.Context(), "a"); err != nil {
					t.Fatal(err)
				}
				limit = graceMax
				defer f.BreakStream()
			}
			f.With(func() { f.Away, f.Deaf = true, true })
			waiting := make(chan error)
			go func() { _, err := c.Lock(t.Context(), "b"); waiting <- err }()
			synctest.Wait()
			began := time.Now()
			_ = c.Close()
			if took, err := time.Since(began), <-waiting; took > limit || !errors.Is(err, ErrClosed) {
				t.Errorf("close took %v; the waiting call: %v", took, err)
			}
		}, WithTTL(time.Hour), WithGrace(0))
	}
}
