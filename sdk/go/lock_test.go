package raftlock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

// bubble runs a story on virtual time with an agent and an open session. At the end it
// checks that nothing was left behind.
func bubble(t *testing.T, story func(t *testing.T, f *fake, s *Session)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		story(t, f, s)
		f.With(func() {
			if f.Deaf || f.Shy {
				f.Stream.Break() // what the agent did not get is sent again
			}
			f.Away, f.Deaf, f.Shy = false, false, false
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := s.close(ctx, new(managed.Group), 0); err != nil { // without a grace
			t.Errorf("close: %v", err)
		}
		f.wantNoLeftovers()
	})
}

func mustLock(t *testing.T, s *Session, name string) *Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	l, err := s.Lock(ctx, name)
	if err != nil {
		t.Fatalf("lock: %v", err)
	}
	return l
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// wantLost checks that every method of the handle says that the lock is lost.
func wantLost(t *testing.T, l *Lock) {
	t.Helper()
	if l.Valid() {
		t.Error("valid")
	}
	if _, err := l.Token(); !errors.Is(err, ErrLost) {
		t.Errorf("token: %v", err)
	}
	if err := l.Unlock(t.Context()); !errors.Is(err, ErrLost) {
		t.Errorf("unlock: %v", err)
	}
	synctest.Wait()
	if !closed(l.Lost()) || !errors.Is(context.Cause(l.Context()), ErrLost) {
		t.Errorf("lost channel %v, context %v", closed(l.Lost()), context.Cause(l.Context()))
	}
}

func TestLockAndUnlock(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		type key struct{}
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
		l, err := s.Lock(ctx, "a", WithPriority(7), WithMetadata(map[string]string{"k": "v"}))
		if err != nil {
			t.Fatal(err)
		}
		cancel()
		token, err := l.Token()
		if err != nil || token != 1 || !l.Valid() || l.Name() != "a" {
			t.Fatalf("token %d, %v", token, err)
		}
		if l.Context().Err() != nil || l.Context().Value(key{}) != "value" {
			t.Error("the lock's context is the request's")
		}
		f.With(func() {
			a := f.Log[len(f.Log)-1].GetAcquire()
			if a.GetPriority() != 7 || a.GetMetadata()["k"] != "v" {
				t.Errorf("asked for %v", a)
			}
		})
		if err := l.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.Holder("a") != 0 {
			t.Error("unlock returned before it was applied")
		}
		if _, err := l.Token(); !errors.Is(err, ErrReleased) || l.Valid() {
			t.Errorf("after unlock: %v", err)
		}
		if closed(l.Lost()) || !errors.Is(context.Cause(l.Context()), ErrReleased) {
			t.Error("unlocked is not lost, and ends the context")
		}
		if err := l.Unlock(t.Context()); err != nil {
			t.Errorf("unlocked again: %v", err)
		}
	})
}

func TestTryLock(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("a")
		_, err := s.TryLock(t.Context(), "a")
		var e *Error
		if !errors.Is(err, ErrHeld) || !errors.As(err, &e) || e.Applied != AppliedNo {
			t.Errorf("held: %v", err)
		}
		f.OtherLeaves("a")
		if l, err := s.TryLock(t.Context(), "a"); err != nil || !l.Valid() {
			t.Errorf("free: %v", err)
		}
	})
}

func TestLockWaitsForItsTurn(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("a")
		time.AfterFunc(time.Minute, func() { f.OtherLeaves("a") })
		start := time.Now()
		mustLock(t, s, "a")
		if waited := time.Since(start); waited != time.Minute {
			t.Errorf("waited %v", waited)
		}
	})
}

func TestGoroutinesContendLikeStrangers(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		first := mustLock(t, s, "a")
		if _, err := s.TryLock(t.Context(), "a"); !errors.Is(err, ErrHeld) {
			t.Errorf("second: %v", err)
		}
		got := make(chan *Lock)
		go func() { l, _ := s.Lock(context.Background(), "a"); got <- l }()
		synctest.Wait()
		if err := first.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if l := <-got; !l.Valid() || first.Valid() {
			t.Error("handed over wrongly")
		}
	})
}

func TestBadRequestsAreRefusedHere(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		before := len(f.Sent())
		big := WithMetadata(map[string]string{"k": strings.Repeat("x", metadataBytesMax)})
		for name, try := range map[string]func() error{
			"empty name": func() error { _, err := s.Lock(t.Context(), ""); return err },
			"long name":  func() error { _, err := s.Lock(t.Context(), strings.Repeat("x", 513)); return err },
			"no UTF-8":   func() error { _, err := s.Lock(t.Context(), "\xff"); return err },
			"control":    func() error { _, err := s.Lock(t.Context(), "a\nb"); return err },
			"metadata":   func() error { _, err := s.Lock(t.Context(), "a", big); return err },
			"metadata text": func() error {
				_, err := s.Lock(t.Context(), "a", WithMetadata(map[string]string{"\xff": ""}))
				return err
			},
			"small TTL": func() error { return s.SetTTL(t.Context(), TTLMin-1) },
		} {
			if err := try(); !errors.Is(err, ErrInvalid) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if after := len(f.Sent()); after != before {
			t.Errorf("%d requests sent", after-before)
		}
	})
}

func TestRefusedAcquire(t *testing.T) {
	for _, c := range []struct {
		name    string
		answer  *raftlockv1.Answer
		want    error
		applied Applied
		undone  bool
	}{
		{"limit", &raftlockv1.Answer{Reason: raftlockv1.Reason_REASON_LIMIT, Detail: "waiters"}, ErrLimit, AppliedNo, false},
		{"unknown", &raftlockv1.Answer{Reason: raftlockv1.Reason_REASON_NO_QUORUM, Unknown: true}, ErrNoQuorum, AppliedUnknown, true},
		{"no standing", &raftlockv1.Answer{Reason: ok}, ErrUnnamed, AppliedNo, true},
		{"granted and taken away, and nobody heard of it", &raftlockv1.Answer{Reason: raftlockv1.Reason_REASON_REVOKED,
			Standing: &raftlockv1.Standing{Seq: 2, State: raftlockv1.Standing_STATE_GONE}}, ErrRevoked, AppliedUnknown, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				f.With(func() { f.NextAnswer["acquire"] = c.answer })
				_, err := s.Lock(t.Context(), "a")
				var e *Error
				if !errors.Is(err, c.want) || !errors.As(err, &e) || e.Applied != c.applied {
					t.Errorf("%v", err)
				}
				synctest.Wait()
				if got := slices.Contains(f.Sent(), "cancel"); got != c.undone {
					t.Errorf("cancel sent: %v", got)
				}
			})
		})
	}
}

func TestLockContextEndsInTheQueue(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		_, err := s.Lock(ctx, "a")
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		// The SDK undoes the request, so the caller need not find out whether it was applied.
		if want := `lock "a": timed out: somebody else holds it: context deadline exceeded`; err.Error() != want {
			t.Errorf("%q, want %q", err, want)
		}
		synctest.Wait()
		f.wantNoLeftovers()
	})
}

func TestCancelIsKeptUntilConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Deaf = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		// The agent does not answer the acquire at all, so it does not answer the cancel
		// either.
		if _, err := s.Lock(ctx, "a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v", err)
		}
		for range 3 {
			f.BreakStream()
			time.Sleep(2 * time.Second)
		}
		f.With(func() { f.Deaf = false })
		f.BreakStream()
		time.Sleep(2 * time.Second)
		f.With(func() {
			r := f.Requests[2]
			if r.Standing == nil || r.Standing.State != raftlockv1.Standing_STATE_GONE || !r.Delivered {
				t.Errorf("the acquire's sequence is %v", r.Standing)
			}
			if last := f.Log[len(f.Log)-1]; last.AckMark < 2 {
				t.Errorf("acknowledged up to %d", last.AckMark)
			}
		})
		kinds := f.Sent()
		// After the cancel was confirmed, it must not be sent again.
		f.BreakStream()
		time.Sleep(2 * time.Second)
		if again := f.Sent()[len(kinds):]; slices.Contains(again, "cancel") {
			t.Errorf("sent again: %v", again)
		}
	})
}

func TestCancelRacesWithGrant(t *testing.T) {
	for delay := -2; delay <= 2; delay++ {
		bubble(t, func(t *testing.T, f *fake, s *Session) {
			f.OtherTakes("a")
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			time.AfterFunc(time.Second+time.Duration(delay), func() { f.OtherLeaves("a") })
			l, err := s.Lock(ctx, "a")
			synctest.Wait()
			switch {
			case err == nil && (!l.Valid() || f.Holder("a") == 0):
				t.Error("granted and gone")
			case err != nil && !errors.Is(err, context.DeadlineExceeded):
				t.Error(err)
			case err != nil && f.Leftovers() != nil:
				t.Errorf("%v leaked", f.Leftovers())
			}
		})
	}
}

func TestGrantAfterCancelIsGivenBack(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Deaf = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Lock(ctx, "a"); err == nil {
			t.Fatal("granted")
		}
		// The agent has handled the acquire after all, but the cancel was lost.
		f.With(func() {
			f.Deaf = false
			f.Handle(f.Stream, f.Requests[2].Body)
		})
		f.BreakStream()
		time.Sleep(2 * time.Second)
		f.wantNoLeftovers()
	})
}

func TestStrayGrantIsGivenBack(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		if err := l.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.With(func() {
			f.Grant(f.Requests[2])
			f.Requests[2].Update()
		})
		synctest.Wait()
		f.wantNoLeftovers()
	})
}

func TestUnlockOnCancelledContext(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		ctx, cancel := context.WithCancel(t.Context())
		l := mustLock(t, s, "a")
		cancel()
		if err := l.Unlock(ctx); err != nil || f.Holder("a") != 0 {
			t.Errorf("unlock: %v", err)
		}
	})
}

func TestUnlockIsBoundedAndGoesOn(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		l := mustLock(t, s, "a")
		f.With(func() { f.Deaf = true })
		start := time.Now()
		err := l.Unlock(ctx)
		var e *Error
		if !errors.As(err, &e) || e.Applied != AppliedUnknown || time.Since(start) != graceMax {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		if l.Valid() {
			t.Error("valid after unlock")
		}
		f.With(func() { f.Deaf = false })
		f.BreakStream()
		if err := l.Unlock(t.Context()); err != nil || f.Holder("a") != 0 {
			t.Errorf("the second: %v", err)
		}
	})
}

func TestReleaseRefusedIsKept(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() {
			f.NextAnswer["release"] = &raftlockv1.Answer{Reason: raftlockv1.Reason_REASON_NO_QUORUM, Unknown: true}
		})
		if err := l.Unlock(t.Context()); !errors.Is(err, ErrNoQuorum) {
			t.Errorf("unlock: %v", err)
		}
		synctest.Wait()
		f.wantNoLeftovers()
	})
}

func TestUnlockOfWhatWasTakenAway(t *testing.T) {
	for _, reason := range []raftlockv1.Reason{raftlockv1.Reason_REASON_LOST, raftlockv1.Reason_REASON_REVOKED} {
		t.Run(reason.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				l := mustLock(t, s, "a")
				f.With(func() { f.Leave(2, reason) }) // without telling the client
				if err := l.Unlock(t.Context()); !errors.Is(err, ErrLost) {
					t.Errorf("unlock: %v", err)
				}
			})
		})
	}
}

func TestRequestsAreBounded(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Away = true })
		f.BreakStream()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		const calls = unansweredMax + 10
		errs := make(chan error, calls)
		for range calls {
			go func() { _, err := s.Lock(ctx, "a"); errs <- err }()
		}
		synctest.Wait()
		if _, err := s.TryLock(ctx, "a"); !errors.Is(err, ErrQueueFull) {
			t.Errorf("one too many: %v", err)
		}
		for range calls {
			err := <-errs
			var e *Error
			if !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, &e) || e.Applied != AppliedNo {
				t.Fatalf("%v", err)
			}
			if !strings.Contains(err.Error(), "nobody listens") {
				t.Fatalf("%v does not say why", err)
			}
		}
		if len(s.unanswered)+len(s.giveBacks)+s.backlog.Len() != 0 {
			t.Errorf("%d requests, %d to give back are kept", len(s.unanswered), len(s.giveBacks))
		}
	})
}

func TestRequestsWaitForTheStream(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Away = true })
		f.BreakStream()
		time.AfterFunc(3*time.Second, func() { f.With(func() { f.Away = false }) })
		mustLock(t, s, "a")
	})
}
