package raftlock

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

func (f *fake) tellReach(r raftlockv1.Reason) {
	f.Tell(&raftlockv1.Reach{Reason: r})
}

const (
	noQuorum = raftlockv1.Reason_REASON_NO_QUORUM
	noLeader = raftlockv1.Reason_REASON_NO_LEADER
)

func TestReachIsNamedWhenPatienceEnds(t *testing.T) {
	for _, c := range []struct {
		name  string
		tell  []raftlockv1.Reason
		wants []error
		not   []error
	}{
		{"nothing told", nil, []error{ErrCancelled}, []error{ErrNoQuorum, ErrNoLeader}},
		{"no quorum", []raftlockv1.Reason{noQuorum}, []error{ErrCancelled, ErrNoQuorum}, []error{ErrNoLeader}},
		{"no leader", []raftlockv1.Reason{noLeader}, []error{ErrCancelled, ErrNoLeader}, []error{ErrNoQuorum}},
		{"the last counts", []raftlockv1.Reason{noQuorum, noLeader}, []error{ErrNoLeader}, []error{ErrNoQuorum}},
		{"there again", []raftlockv1.Reason{noQuorum, ok}, []error{ErrCancelled}, []error{ErrNoQuorum}},
		{"a reason of the future", []raftlockv1.Reason{9999}, []error{ErrCancelled}, []error{ErrUnnamed}},
	} {
		calls := map[string]func(context.Context, *Session, *Lock) error{
			"lock":    func(ctx context.Context, s *Session, _ *Lock) error { _, err := s.Lock(ctx, "b"); return err },
			"unlock":  func(ctx context.Context, _ *Session, l *Lock) error { return l.Unlock(ctx) },
			"set TTL": func(ctx context.Context, s *Session, _ *Lock) error { return s.SetTTL(ctx, time.Minute) },
			"close":   func(ctx context.Context, s *Session, _ *Lock) error { return s.Close(ctx) },
		}
		for call, do := range calls {
			t.Run(c.name+"/"+call, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFake(t)
					s := f.session()
					l := granted(t)(s.Lock(t.Context(), "a"))
					f.With(func() { f.Deaf = true })
					for _, r := range c.tell {
						f.tellReach(r)
					}
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					err := do(ctx, s, l)
					for _, want := range append(c.wants, context.DeadlineExceeded) {
						if !errors.Is(err, want) {
							t.Errorf("%v is not %v", err, want)
						}
					}
					for _, not := range c.not {
						if errors.Is(err, not) {
							t.Errorf("%v is %v", err, not)
						}
					}
					if e := new(Error); !errors.As(err, &e) || e.Applied != AppliedUnknown {
						t.Errorf("%v: applied %q", err, e.Applied)
					}
					f.With(func() { f.Deaf = false })
					f.BreakStream()
					_ = s.Close(t.Context())
				})
			})
		}
	}
}

func TestReachWhileOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Shy = true
		time.AfterFunc(time.Second, func() { f.tellReach(noQuorum) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := NewSession(ctx, WithDialer(f.dial), WithClock(f.host.now))
		if e := new(Error); !errors.Is(err, ErrNoQuorum) || !errors.Is(err, context.DeadlineExceeded) ||
			!errors.As(err, &e) || e.Reason != noQuorum || e.Applied != AppliedUnknown {
			t.Errorf("%v", err)
		}
	})
}

func TestAppliedNoMeansNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Away = true
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := NewSession(ctx, WithDialer(f.dial), WithClock(f.host.now))
		if e := new(Error); !errors.As(err, &e) || e.Applied != AppliedNo {
			t.Errorf("opening: %v", err)
		}
		f.Away = false
		s := f.session()
		f.With(func() { f.Away = true })
		f.BreakStream()
		synctest.Wait()
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = s.Lock(ctx, "a")
		if e := new(Error); !errors.As(err, &e) || e.Applied != AppliedNo {
			t.Errorf("lock: %v", err)
		}
		f.With(func() { f.Away = false })
		_ = s.Close(t.Context())
	})
}

// An earlier agent has reported that it reaches no quorum. That says nothing about the
// agent that is there now. And if a request was answered with a place in the queue, a
// lost quorum is not the reason why it has to wait.
func TestReachIsOfThisStreamAndOfUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		f.tellReach(noQuorum)
		f.BreakStream()
		time.Sleep(time.Second)
		f.With(func() { f.Deaf = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Lock(ctx, "a"); errors.Is(err, ErrNoQuorum) || !errors.Is(err, ErrCancelled) {
			t.Errorf("of the stream before: %v", err)
		}
		f.With(func() { f.Deaf = false })
		f.OtherTakes("b")
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.AfterFunc(time.Millisecond, func() { f.tellReach(noQuorum) })
		if _, err := s.Lock(ctx, "b"); errors.Is(err, ErrNoQuorum) || !errors.Is(err, ErrCancelled) {
			t.Errorf("of a wait: %v", err)
		}
		_ = s.Close(t.Context())
	})
}

// An agent that restarts while its host is cut off accepts the stream, but cannot resume the session.
func TestAgentThatIsBackIsNotCalledMissing(t *testing.T) {
	for want, next := range map[string]func(*fake){
		"before the agent answered":             func(*fake) {},
		"while the agent could reach no quorum": func(f *fake) { f.tellReach(noQuorum) },
		"without a connection": func(f *fake) {
			f.tellReach(noQuorum)
			synctest.Wait()
			f.With(func() { f.Away = true })
			f.BreakStream()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			s := f.session(WithDialer(func(ctx context.Context) (Stream, error) {
				if st, err := f.dial(ctx); err == nil {
					return st, nil
				}
				return nil, syscall.ENOENT
			}))
			defer func() { _ = s.Close(t.Context()) }()
			l := granted(t)(s.Lock(t.Context(), "a"))
			f.With(func() { f.Away = true })
			f.BreakStream()
			time.Sleep(time.Second)
			f.With(func() { f.Away, f.Shy, f.Silent = false, true, true })
			time.Sleep(time.Second)
			next(f)

			<-l.Lost()
			if _, err := l.Token(); !strings.Contains(err.Error(), want) {
				t.Errorf("the loss says %q, want %q", err, want)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := s.Lock(ctx, "b")
			if !errors.Is(err, syscall.ENOENT) || strings.Contains(err.Error(), "no connection") != f.Away {
				t.Errorf("after a loss %s, a timeout says %q", want, err)
			}
		})
	}
}
