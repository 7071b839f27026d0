package raftlock

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// lockDeadline returns the holder deadline of one hold.
func lockDeadline(s *Session, seq uint64) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deadlineOf(s.locks[seq])
}

func giveBacksOf(s *Session) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.giveBacks)
}

func TestValidUntilTheDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Silent = true })
		l := mustLock(t, s, "a")
		v := holderShare(DefaultTTL)
		time.Sleep(v - 1)
		if !l.Valid() || closed(l.Lost()) {
			t.Error("lost before the deadline")
		}
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		if !closed(l.Lost()) {
			t.Error("the channel did not follow")
		}
		wantLost(t, l)
	})
}

func TestLeftAndDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Silent = true })
		l := mustLock(t, s, "a")
		v := holderShare(DefaultTTL)
		at := f.host.now() + v
		time.Sleep(time.Second)
		if left := l.Left(); left != v-time.Second || l.Deadline() != at {
			t.Errorf("left %v, deadline %v", left, l.Deadline())
		}
		f.host.jump(v) // the clock went on, but no timer ran
		if l.Left() != 0 || l.Deadline() != at {
			t.Errorf("past the deadline: left %v, deadline %v", l.Left(), l.Deadline())
		}
		f.With(func() { f.Silent = false })
		time.Sleep(DefaultTTL)
		l = mustLock(t, s, "b")
		if err := l.Unlock(t.Context()); err != nil || l.Left() != 0 {
			t.Errorf("unlocked: left %v, %v", l.Left(), err)
		}
	})
}

func TestLeaseExtendsTheDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		time.Sleep(10 * DefaultTTL)
		if !l.Valid() {
			t.Error("lost under leases")
		}
		if s.Deadline() <= f.host.now() || s.Deadline() > f.host.now()+holderShare(DefaultTTL) {
			t.Errorf("deadline %v at %v", s.Deadline(), f.host.now())
		}
	})
}

func TestDeadlineMovesForwardOnly(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Silent = true })
		mustLock(t, s, "a")
		v := s.Deadline()
		f.TellLease(v - time.Second)
		synctest.Wait()
		if s.Deadline() != v || lockDeadline(s, 2) != v {
			t.Errorf("%v and %v, want %v", s.Deadline(), lockDeadline(s, 2), v)
		}
	})
}

// After a pause, the clock has gone on, but no timer has run. The first news is a lease
// that would move the deadline ahead again. The lock must stay lost.
func TestExpiredLockStaysLost(t *testing.T) {
	for name, news := range map[string]func(f *fake){
		"lease": func(f *fake) { f.TellLease(f.host.now() + time.Second) },
		"standing": func(f *fake) {
			f.With(func() {
				f.Deadline = f.host.now() + time.Second
				f.Requests[2].Update()
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				l := mustLock(t, s, "a")
				synctest.Wait()
				f.host.jump(holderShare(DefaultTTL))
				news(f)
				synctest.Wait()
				wantLost(t, l)
				// The lock stays lost, and the hold is given back.
				time.Sleep(DefaultTTL)
				wantLost(t, l)
				if f.Holder("a") != 0 {
					t.Error("kept in the cluster")
				}
				mustLock(t, s, "a")
			})
		})
	}
}

func TestEveryCheckLooksAtTheClock(t *testing.T) {
	for name, check := range map[string]func(l *Lock) error{
		"valid": func(l *Lock) error {
			if l.Valid() {
				return nil
			}
			return ErrLost
		},
		"token":  func(l *Lock) error { _, err := l.Token(); return err },
		"unlock": func(l *Lock) error { return l.Unlock(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				l := mustLock(t, s, "a")
				f.host.jump(holderShare(DefaultTTL)) // no timer ran
				if err := check(l); !errors.Is(err, ErrLost) {
					t.Errorf("%v", err)
				}
				wantLost(t, l)
			})
		})
	}
}

func TestAgentSaysLost(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() {
			f.Lose(2, raftlockv1.Reason_REASON_LOST)
		})
		synctest.Wait()
		wantLost(t, l)
		if slices.Contains(f.Sent(), "lost") {
			t.Error("given back though it is gone")
		}
	})
}

func TestLostIsGivenBackBeforeTheLockIsTakenAnew(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		synctest.Wait()
		f.host.jump(holderShare(DefaultTTL))
		// The call of Lock itself notices that the old hold is lost.
		anew := mustLock(t, s, "a")
		wantLost(t, l)
		if token, err := anew.Token(); err != nil || token != 2 {
			t.Errorf("token %d: %v", token, err)
		}
		kinds := f.Sent()
		if tail := kinds[len(kinds)-2:]; !slices.Equal(tail, []string{"lost", "acquire"}) {
			t.Errorf("sent %v", kinds)
		}
	})
}

func TestLostIsGivenBackOverStreams(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		mustLock(t, s, "a")
		f.With(func() { f.Deaf = true })
		synctest.Wait()
		f.host.jump(holderShare(DefaultTTL))
		time.Sleep(DefaultTTL)
		for range 2 {
			f.BreakStream()
			time.Sleep(2 * time.Second)
		}
		f.With(func() {
			for _, m := range f.Log {
				for _, b := range m.GetReconcile().GetNamed() {
					t.Errorf("still named: %v", b)
				}
			}
			f.Deaf = false
		})
		f.BreakStream()
		time.Sleep(2 * time.Second)
		if f.Holder("a") != 0 || giveBacksOf(s) != 0 {
			t.Errorf("holder %d, %d to give back", f.Holder("a"), giveBacksOf(s))
		}
	})
}

// The hold is lost after the Reconcile that names it was sent, and before its answer.
func TestLostWhileReconciling(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() {
			f.Silent = true
			f.OnRequest = func(m *raftlockv1.SessionRequest) {
				if m.GetReconcile() != nil {
					f.OnRequest = nil
					f.host.jump(holderShare(DefaultTTL))
				}
			}
		})
		f.BreakStream()
		time.Sleep(time.Second)
		wantLost(t, l)
		if f.Holder("a") != 0 || giveBacksOf(s) != 0 {
			t.Errorf("holder %d, %d to give back", f.Holder("a"), giveBacksOf(s))
		}
	})
}

func TestGrantPastItsDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Silent = true })
		f.OtherTakes("a")
		time.AfterFunc(DefaultTTL, func() { f.OtherLeaves("a") })
		_, err := s.Lock(t.Context(), "a")
		var e *Error
		if !errors.Is(err, ErrLost) || !errors.As(err, &e) || e.Applied != AppliedUnknown {
			t.Errorf("%v: it was granted for a while", err)
		}
		synctest.Wait()
		if f.Holder("a") != 0 {
			t.Error("kept in the cluster")
		}
	})
}

// The grant came in time, but the deadline passed before Lock could return.
func TestGrantLostBeforeLockReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, suspend := newFake(t), atomic.Bool{}
		s := f.session(WithClock(func() time.Duration {
			now := f.host.now()
			if suspend.CompareAndSwap(true, false) {
				f.host.jump(DefaultTTL)
			}
			return now
		}))
		f.OtherTakes("a")
		time.AfterFunc(time.Second+time.Millisecond, func() {
			synctest.Wait()
			suspend.Store(true) // right after the clock was read for the grant
			f.OtherLeaves("a")
		})
		_, err := s.Lock(t.Context(), "a")
		var e *Error
		if !errors.Is(err, ErrLost) || !errors.As(err, &e) || e.Applied != AppliedUnknown {
			t.Errorf("%v: it was granted for a while", err)
		}
		_ = s.Close(t.Context())
	})
}

// The cluster granted the lock and lost it, and the client did not learn of the grant.
// The lock may have been held for a while, so the error must say that the effect is
// unknown.
func TestGrantThatWentUnheard(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("a")
		errs := make(chan error)
		go func() { _, err := s.Lock(t.Context(), "a"); errs <- err }()
		synctest.Wait()
		f.With(func() {
			f.Lose(2, raftlockv1.Reason_REASON_LOST)
		})
		var e *Error
		if err := <-errs; !errors.Is(err, ErrLost) || !errors.As(err, &e) || e.Applied != AppliedUnknown {
			t.Errorf("%v: it may have been granted for a while", err)
		}
	})
}

func TestRevoked(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		revoked, other := mustLock(t, s, "a"), mustLock(t, s, "b")
		time.Sleep(time.Second)
		frozen := lockDeadline(s, 2)
		f.With(func() {
			f.Requests[2].Standing.Revoked = true
			f.Requests[2].Update()
		})
		synctest.Wait()
		if !closed(revoked.Revoked()) || closed(other.Revoked()) || !revoked.Valid() {
			t.Error("revoked is still held, and told")
		}
		for range 5 {
			f.BreakStream() // a reconcile does not move it either
			time.Sleep(time.Second)
		}
		if !revoked.Valid() || lockDeadline(s, 2) != frozen {
			t.Errorf("deadline %v, frozen at %v", lockDeadline(s, 2), frozen)
		}
		time.Sleep(frozen - f.host.now())
		wantLost(t, revoked)
		if !other.Valid() {
			t.Error("the other hold went too")
		}
	})
}

// Between Attached and Reconciled, the client does not know what has happened to a hold
// in the meantime. The hold may be revoked, so no deadline may move it.
func TestOnlyWhatTheStreamSpokeOfMoves(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() { f.Silent = true })
		synctest.Wait()
		v := lockDeadline(s, 2)
		time.Sleep(v - f.host.now() - time.Second)
		f.With(func() { f.Deaf = true }) // it attaches, but does not reconcile
		f.BreakStream()
		time.Sleep(100 * time.Millisecond)
		f.TellLease(f.host.now() + holderShare(DefaultTTL))
		synctest.Wait()
		if s.Deadline() <= v || lockDeadline(s, 2) != v || !l.Valid() {
			t.Errorf("session %v, hold %v, was %v", s.Deadline(), lockDeadline(s, 2), v)
		}
		time.Sleep(time.Second)
		wantLost(t, l)
	})
}

func TestLeaseOfAnotherClockIsIgnored(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		v := s.Deadline()
		f.Tell(&raftlockv1.Lease{DeadlineNanos: uint64(v + time.Hour), ClockNanos: uint64(f.host.now() + 1)})
		synctest.Wait()
		if s.Deadline() != v {
			t.Errorf("moved to %v", s.Deadline())
		}
	})
}

func TestSmallerTTLCountsFirst(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.With(func() { f.Silent, f.Deaf = true, true })
		done := make(chan error)
		go func() { done <- s.SetTTL(context.Background(), time.Second) }()
		synctest.Wait()
		want := f.host.now() + holderShare(time.Second)
		if lockDeadline(s, 2) != want || s.Deadline() != want {
			t.Errorf("%v and %v, want %v", lockDeadline(s, 2), s.Deadline(), want)
		}
		// This lease was computed from the larger TTL and was already on its way.
		f.TellLease(f.host.now() + holderShare(DefaultTTL))
		synctest.Wait()
		if lockDeadline(s, 2) != want {
			t.Errorf("%v, want %v", lockDeadline(s, 2), want)
		}
		// A later lease of the larger TTL counts only as much as one of the smaller TTL.
		time.Sleep(100 * time.Millisecond)
		f.TellLease(f.host.now() + holderShare(DefaultTTL))
		synctest.Wait()
		if want = f.host.now() + holderShare(time.Second); lockDeadline(s, 2) != want {
			t.Errorf("%v, want %v", lockDeadline(s, 2), want)
		}
		f.With(func() { f.Silent, f.Deaf = false, false })
		f.BreakStream()
		if err := <-done; err != nil || s.TTL() != time.Second {
			t.Errorf("%v, TTL %v", err, s.TTL())
		}
		time.Sleep(time.Minute)
		if !l.Valid() {
			t.Error("lost")
		}
	})
}

// The stream broke while a smaller TTL was requested. Until that is answered, the agent already
// computes the deadline from the smaller TTL. A lock that is granted then is not lost.
func TestGrantWhileASmallerTTLIsRequestedAgain(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("a")
		errs := make(chan error)
		go func() { _, err := s.Lock(t.Context(), "a"); errs <- err }()
		synctest.Wait()
		f.With(func() { f.Silent, f.Deaf = true, true })
		go func() { _ = s.SetTTL(context.Background(), time.Second) }()
		synctest.Wait()
		f.With(func() { // it attaches and reconciles, but does not answer SetTTL
			f.OnRequest = func(m *raftlockv1.SessionRequest) { f.Deaf = m.GetResume() == nil }
		})
		f.BreakStream()
		time.Sleep(100 * time.Millisecond)
		f.With(func() { f.Deadline = f.host.now() + holderShare(time.Second) })
		f.OtherLeaves("a")
		if err := <-errs; err != nil {
			t.Error(err)
		}
		f.With(func() { f.OnRequest = nil })
	})
}

func TestLargerTTLCountsLater(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		v := s.Deadline()
		if err := s.SetTTL(t.Context(), time.Minute); err != nil || s.TTL() != time.Minute {
			t.Errorf("%v, TTL %v", err, s.TTL())
		}
		if s.Deadline() != v {
			t.Errorf("moved to %v", s.Deadline())
		}
		time.Sleep(time.Minute)
		if s.Deadline() < f.host.now()+50*time.Second {
			t.Errorf("the deadline is %v at %v", s.Deadline(), f.host.now())
		}
	})
}

func TestSetTTLOfUnknownOutcome(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		mustLock(t, s, "a")
		f.With(func() {
			f.Silent = true
			f.NextAnswer["ttl"] = &raftlockv1.Answer{Reason: raftlockv1.Reason_REASON_NO_QUORUM, Unknown: true}
		})
		if err := s.SetTTL(t.Context(), time.Second); !errors.Is(err, ErrNoQuorum) {
			t.Errorf("%v", err)
		}
		want := f.host.now() + holderShare(time.Second)
		f.TellLease(f.host.now() + holderShare(DefaultTTL))
		synctest.Wait()
		if lockDeadline(s, 2) != want {
			t.Errorf("%v, want %v: the smaller may be in force", lockDeadline(s, 2), want)
		}
		f.With(func() { f.Silent = false })
		if err := s.SetTTL(t.Context(), DefaultTTL); err != nil {
			t.Error(err)
		}
	})
}

func TestSetTTLTakesTurns(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Deaf = true })
		errs := make(chan error)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for range 3 {
			go func() { errs <- s.SetTTL(ctx, DefaultTTL) }()
		}
		applied := map[Applied]int{}
		for range 3 {
			err := <-errs
			var e *Error
			if !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, &e) {
				t.Fatalf("%v", err)
			}
			applied[e.Applied]++
		}
		if applied[AppliedUnknown] != 1 || applied[AppliedNo] != 2 {
			t.Errorf("%v", applied)
		}
	})
}

func TestBeats(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Log = nil })
		time.Sleep(DefaultTTL)
		f.With(func() {
			if n := len(f.Log); n != heartbeatsPerTTL {
				t.Errorf("%d beats a TTL", n)
			}
			for _, m := range f.Log {
				if m.GetBeat() == nil || m.AckMark != 1 {
					t.Errorf("%v", m)
				}
			}
		})
	})
}
