package raftlock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestOpenWaitsForTheAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Away = true
		time.AfterFunc(20*time.Second, func() { f.With(func() { f.Away = false }) })
		start := time.Now()
		s := f.session()
		if waited := time.Since(start); waited < 20*time.Second || waited > 21*time.Second {
			t.Errorf("waited %v", waited)
		}
		// The pauses are between 10 ms and 250 ms, with jitter. So there must be neither
		// a flood of dials nor long breaks.
		if f.Dials < 20 || f.Dials > 250 {
			t.Errorf("%d dials", f.Dials)
		}
		_ = s.Close(t.Context())
	})
}

func TestOpenGivesUpWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Away = true
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := NewSession(ctx, WithDialer(f.dial), WithClock(f.host.now))
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "nobody listens") {
			t.Errorf("%v", err)
		}
	})
}

func TestOpenIsRepeatedWithItsSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Shy = true
		time.AfterFunc(time.Second, f.BreakStream)
		time.AfterFunc(2*time.Second, func() {
			f.With(func() { f.Shy = false })
			f.BreakStream()
		})
		s := f.session()
		if kinds := f.Sent(); !slices.Equal(kinds, []string{"open", "open", "open"}) {
			t.Errorf("%v", kinds)
		}
		_ = s.Close(t.Context())
	})
}

func TestAnswersToOpen(t *testing.T) {
	for _, c := range []struct {
		reason raftlockv1.Reason
		want   error
		kinds  []string
	}{
		{raftlockv1.Reason_REASON_EXISTS, nil, []string{"open", "resume", "reconcile"}},
		{raftlockv1.Reason_REASON_SUPERSEDED, nil, []string{"open", "resume", "reconcile"}},
		{raftlockv1.Reason_REASON_NO_LEADER, nil, []string{"open", "open"}},
		{raftlockv1.Reason_REASON_QUEUE_FULL, nil, []string{"open", "open"}},
		{raftlockv1.Reason_REASON_DENIED, ErrDenied, []string{"open"}},
		{raftlockv1.Reason_REASON_LIMIT, ErrLimit, []string{"open"}},
		{raftlockv1.Reason_REASON_INVALID, ErrInvalid, []string{"open"}},
	} {
		t.Run(c.reason.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				f.Attach = func(a *raftlockv1.Attached) { a.Reason = c.reason }
				s, err := NewSession(t.Context(), WithDialer(f.dial), WithClock(f.host.now))
				if !errors.Is(err, c.want) {
					t.Fatalf("%v", err)
				}
				synctest.Wait()
				if kinds := f.Sent(); !slices.Equal(kinds, c.kinds) {
					t.Errorf("%v, want %v", kinds, c.kinds)
				}
				if err == nil {
					_ = s.Close(t.Context())
				}
			})
		})
	}
}

func TestClocksThatCannotBeCompared(t *testing.T) {
	for name, off := range map[string]time.Duration{"ahead": time.Nanosecond, "behind": -time.Nanosecond, "far": -30 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				f.Attach = func(a *raftlockv1.Attached) { a.ClockNanos += uint64(off) }
				if _, err := NewSession(t.Context(), WithDialer(f.dial), WithClock(f.host.now)); !errors.Is(err, ErrClock) {
					t.Errorf("%v", err)
				}
				if f.Ended == 0 {
					t.Error("the session was left open")
				}
			})
		})
	}
}

func TestResumeFindsAnotherClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		l := mustLock(t, s, "a")
		f.With(func() { f.Attach = func(a *raftlockv1.Attached) { a.ClockNanos++ } })
		f.BreakStream()
		<-s.Done()
		if !errors.Is(s.Err(), ErrClock) || !errors.Is(s.Err(), ErrSessionEnded) {
			t.Errorf("%v", s.Err())
		}
		wantLost(t, l)
		_ = s.Close(t.Context())
	})
}

func TestResumeTellsAllThatIsBelieved(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		held := mustLock(t, s, "held")
		f.OtherTakes("waited")
		waited := make(chan *Lock)
		go func() { l, _ := s.Lock(context.Background(), "waited"); waited <- l }()
		synctest.Wait()
		f.With(func() { f.Deaf = true })
		asked := make(chan *Lock)
		go func() { l, _ := s.Lock(context.Background(), "asked"); asked <- l }()
		synctest.Wait()
		f.With(func() { f.Deaf = false })
		f.BreakStream()
		if l := <-asked; !l.Valid() {
			t.Error("asked for and not held")
		}
		f.With(func() {
			i := slices.IndexFunc(f.Log, func(m *raftlockv1.SessionRequest) bool { return m.GetReconcile() != nil })
			resume, r := f.Log[i-1].GetResume(), f.Log[i].GetReconcile()
			want := &raftlockv1.Reconcile{Next: 6, Named: []*raftlockv1.Belief{
				{Seq: 2, Token: held.token, Lock: "held"}, {Seq: 3, Lock: "waited"}, {Seq: 4, Lock: "asked"}}}
			if !proto.Equal(r, want) {
				t.Errorf("%v, want %v", r, want)
			}
			if resume.GetSeq() != 5 || resume.GetTtlNanos() != uint64(DefaultTTL) || resume.GetDeadlineNanos() == 0 {
				t.Errorf("%v", resume)
			}
		})
		f.OtherLeaves("waited")
		if l := <-waited; !l.Valid() || !held.Valid() {
			t.Error("not held")
		}
	})
}

// A long list is sent in several messages.
func TestResumeWithManyLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		s.mu.Lock()
		s.cfg.listPart = 2
		s.mu.Unlock()
		locks := make([]*Lock, 5)
		for i := range locks {
			locks[i] = mustLock(t, s, fmt.Sprint(i))
		}
		f.BreakStream()
		time.Sleep(time.Second)
		for _, l := range locks {
			if !l.Valid() {
				t.Fatalf("%s is lost", l.Name())
			}
		}
		want := []int{2, 2, 1}
		f.With(func() {
			var sizes []int
			for _, m := range f.Log {
				if r := m.GetReconcile(); r != nil {
					sizes = append(sizes, len(r.Named))
				}
			}
			if !slices.Equal(sizes, want) {
				t.Errorf("lists of %v, want %v", sizes, want)
			}
		})
		_ = s.Close(t.Context())
	})
}

// A request that is made after the Reconcile was sent must have a sequence at or above
// its next. If not, the fake agent fails the test.
func TestRequestMadeWhileReconciling(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		var started sync.WaitGroup
		defer started.Wait()
		f.With(func() {
			f.OnRequest = func(m *raftlockv1.SessionRequest) {
				if m.GetReconcile() == nil {
					return
				}
				f.OnRequest = nil
				// The answer is in the queue. The client may have read it already or not,
				// and over many runs both happen.
				started.Go(func() { _, _ = s.Lock(context.Background(), "a") })
			}
		})
		f.BreakStream()
		time.Sleep(time.Second)
		if f.Holder("a") == 0 {
			t.Error("not held")
		}
		f.BreakStream()
		time.Sleep(time.Second)
		if f.Holder("a") == 0 {
			t.Error("taken away by a reconcile")
		}
	})
}

func TestNamedAndNotKnown(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.OtherTakes("b")
		failed := make(chan error)
		go func() { _, err := s.Lock(context.Background(), "b"); failed <- err }()
		synctest.Wait()
		f.With(func() {
			for seq := uint64(2); seq <= 3; seq++ { // as if the cluster had forgotten them
				f.Leave(seq, raftlockv1.Reason_REASON_LOST)
				f.Requests[seq].Standing, f.Requests[seq].Delivered = nil, true
			}
		})
		f.BreakStream()
		if err := <-failed; !errors.Is(err, ErrNotWaiting) {
			t.Errorf("wait: %v", err)
		}
		wantLost(t, l)
	})
}

func TestDuplicatesChangeNothing(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		v := lockDeadline(s, 2)
		f.With(func() {
			held := f.Requests[2].Told()
			for range 2 {
				f.Stream.Say(&raftlockv1.Answer{Seq: 2, Reason: ok, Standing: held})
				f.Requests[2].Update()
				f.Stream.Say(&raftlockv1.Reconciled{})
				f.Stream.Say(&raftlockv1.Attached{Seq: 1, Reason: ok, DeadlineNanos: uint64(f.Deadline + time.Hour)})
				f.Stream.Say(&raftlockv1.SessionResponse{})
				f.Stream.Say(&raftlockv1.Answer{Seq: 99, Reason: ok})
				held = proto.Clone(held).(*raftlockv1.Standing)
				held.State, held.DeadlineNanos = raftlockv1.Standing_STATE_WAITING, 0
			}
		})
		synctest.Wait()
		if !l.Valid() || lockDeadline(s, 2) != v || len(s.giveBacks) != 0 {
			t.Errorf("valid %v, deadline %v, to give back %v", l.Valid(), lockDeadline(s, 2), s.giveBacks)
		}
	})
}

func TestAnotherTokenIsAnotherHold(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() {
			f.Requests[2].Standing.Token++
			f.Requests[2].Update()
		})
		synctest.Wait()
		wantLost(t, l)
	})
}

func TestEnded(t *testing.T) {
	for _, c := range []struct {
		reason raftlockv1.Reason
		want   error
	}{
		{raftlockv1.Reason_REASON_SUPERSEDED, ErrSuperseded},
		{raftlockv1.Reason_REASON_EXPIRED, ErrExpired},
		{raftlockv1.Reason_REASON_SESSION_ENDED, ErrSessionEnded},
		{ok, ErrSessionEnded}, // the end that its own application has asked for
	} {
		t.Run(c.reason.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				l := mustLock(t, s, "a")
				f.OtherTakes("b")
				errs := make(chan error)
				go func() { _, err := s.Lock(context.Background(), "b"); errs <- err }()
				synctest.Wait()
				f.With(func() { f.End(c.reason) })
				f.tellEnded(c.reason)
				if err := <-errs; !errors.Is(err, ErrSessionEnded) || !errors.Is(err, c.want) {
					t.Errorf("wait: %v", err)
				}
				<-s.Done()
				if err := s.Err(); !errors.Is(err, ErrSessionEnded) || !errors.Is(err, c.want) {
					t.Errorf("err: %v", err)
				}
				wantLost(t, l)
				for name, try := range map[string]func() error{
					"lock":    func() error { _, err := s.Lock(t.Context(), "c"); return err },
					"set TTL": func() error { return s.SetTTL(t.Context(), DefaultTTL) },
				} {
					if err := try(); !errors.Is(err, c.want) {
						t.Errorf("%s: %v", name, err)
					}
				}
			})
		})
	}
}

// An acquire that was sent may have been granted for a short time before its session
// ended. Only an acquire that was refused in this process certainly had no effect.
func TestSessionEndsUnderARequest(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("b")
		errs := make(chan error)
		go func() { _, err := s.Lock(context.Background(), "b"); errs <- err }()
		synctest.Wait()
		f.With(func() { f.End(raftlockv1.Reason_REASON_EXPIRED) })
		f.tellEnded(raftlockv1.Reason_REASON_EXPIRED)
		wantApplied(t, <-errs, AppliedUnknown)
		<-s.Done()
		_, err := s.Lock(t.Context(), "c")
		wantApplied(t, err, AppliedNo)
	})
}

func wantApplied(t *testing.T, err error, want Applied) {
	t.Helper()
	var e *Error
	if !errors.Is(err, ErrSessionEnded) || !errors.As(err, &e) || e.Applied != want {
		t.Errorf("%v: applied %q, want %q", err, e.Applied, want)
	}
}

func TestSessionGoneAtResume(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() { f.End(raftlockv1.Reason_REASON_EXPIRED) })
		f.BreakStream()
		<-s.Done()
		if !errors.Is(s.Err(), ErrExpired) {
			t.Errorf("%v", s.Err())
		}
		wantLost(t, l)
	})
}

func TestResumeIsTriedUntilTheClusterAnswers(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() {
			f.Attach = func(a *raftlockv1.Attached) { a.Reason = raftlockv1.Reason_REASON_NO_QUORUM }
		})
		f.BreakStream()
		time.Sleep(time.Minute)
		if !l.Valid() {
			t.Error("lost")
		}
	})
}

func TestClose(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.OtherTakes("b")
		errs := make(chan error)
		go func() { _, err := s.Lock(context.Background(), "b"); errs <- err }()
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // as a deferred cancel does
		if err := s.Close(ctx); err != nil {
			t.Error(err)
		}
		f.wantNoLeftovers()
		if err := <-errs; !errors.Is(err, ErrSessionEnded) {
			t.Errorf("wait: %v", err)
		}
		if !closed(s.Done()) || !errors.Is(s.Err(), ErrSessionEnded) {
			t.Errorf("err: %v", s.Err())
		}
		wantLost(t, l)
		if _, err := s.Lock(t.Context(), "c"); !errors.Is(err, ErrSessionEnded) {
			t.Errorf("lock: %v", err)
		}
	})
}

func TestCloseOverABrokenStream(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		mustLock(t, s, "a")
		f.With(func() { f.Away = true })
		f.BreakStream()
		time.AfterFunc(5*time.Second, func() { f.With(func() { f.Away = false }) })
		if err := s.Close(t.Context()); err != nil || f.Ended == 0 {
			t.Errorf("%v, ended %v", err, f.Ended)
		}
	})
}

func TestCloseWithoutAnAgentIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session(WithGrace(0))
		l := mustLock(t, s, "a")
		f.With(func() { f.Away = true })
		f.BreakStream()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		var e *Error
		if err := s.Close(ctx); !errors.As(err, &e) || e.Applied != AppliedUnknown || time.Since(start) != graceMax {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		wantLost(t, l)
		if err := s.Close(t.Context()); err != nil {
			t.Errorf("again: %v", err)
		}
	})
}

func TestForkedChildHasNoPart(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		before := f.Sent()
		getpid := s.cfg.getpid
		s.cfg.getpid = func() int { return s.pid + 1 }
		for name, try := range map[string]func() error{
			"lock":    func() error { _, err := s.Lock(t.Context(), "b"); return err },
			"try":     func() error { _, err := s.TryLock(t.Context(), "b"); return err },
			"set TTL": func() error { return s.SetTTL(t.Context(), time.Second) },
			"close":   func() error { return s.Close(t.Context()) },
			"unlock":  func() error { return l.Unlock(t.Context()) },
			"token":   func() error { _, err := l.Token(); return err },
		} {
			if err := try(); !errors.Is(err, ErrForked) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if l.Valid() {
			t.Error("valid in the child")
		}
		if !slices.Equal(f.Sent(), before) {
			t.Errorf("sent %v", f.Sent()[len(before):])
		}
		s.cfg.getpid = getpid
	})
}

func TestSessionsDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, g := newFake(t), newFake(t)
		s, r := f.session(), g.session()
		if bytes.Equal(f.ID, g.ID) || bytes.Equal(f.Secret, g.Secret) {
			t.Error("two sessions share id or secret")
		}
		_, _ = s.Close(t.Context()), r.Close(t.Context())
	})
}

func TestRandIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session(WithRand(bytes.NewReader(bytes.Repeat([]byte{7}, 48))))
		if !bytes.Equal(f.ID, bytes.Repeat([]byte{7}, 16)) {
			t.Errorf("id %x", f.ID)
		}
		f.BreakStream() // there are no random bytes left: jitter works without
		mustLock(t, s, "a")
		_ = s.Close(t.Context())
		if _, err := NewSession(t.Context(), WithDialer(f.dial), WithClock(f.host.now), WithRand(bytes.NewReader(nil))); err == nil {
			t.Error("a session without an id")
		}
	})
}

func TestLossIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		var log bytes.Buffer
		s := f.session(WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		mustLock(t, s, "a")
		f.With(func() { f.Silent = true })
		time.Sleep(DefaultTTL)
		synctest.Wait()
		if text := log.String(); !strings.Contains(text, "lock lost") || !strings.Contains(text, "lock=a token=1") {
			t.Errorf("logged %q", text)
		}
		_ = s.Close(t.Context())
	})
}
