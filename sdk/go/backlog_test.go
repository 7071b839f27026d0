package raftlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestLocksBeyondTheLimitWaitInTheirOrder(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Away = true })
		f.BreakStream()
		synctest.Wait()
		start := func(name string) pendingAcquire {
			return s.startAcquire(t.Context(), newLockRequest(&raftlockv1.Acquire{Lock: name}, nil), nil)
		}
		for i := range unansweredMax {
			start(fmt.Sprint("first/", i))
		}
		old, same, young, sameLater := start("old"), start("same"), start("young"), start("same")
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := s.Lock(ctx, "impatient")
		if e, ok := errors.AsType[*Error](err); !ok || e.Applied != AppliedNo || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		f.With(func() { f.Away = false })
		if _, err := old.wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		// A caller has given up, so the newest goes first, but not before an older one of its lock.
		if order := []uint64{same.lock.seq, sameLater.lock.seq, young.lock.seq, old.lock.seq}; order[0] == 0 || !slices.IsSorted(order) {
			t.Errorf("the sequence numbers are %v", order)
		}
	})
}

func TestClosingEndsTheCallsInTheBacklog(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Deaf = true })
		var calls sync.WaitGroup
		for range unansweredMax + 2 {
			calls.Go(func() {
				if _, err := s.Lock(t.Context(), "a"); !errors.Is(err, ErrSessionEnded) {
					t.Errorf("got %v", err)
				}
			})
		}
		synctest.Wait()
		f.With(func() { f.Deaf = false })
		_ = s.Close(t.Context())
		calls.Wait()
	})
}

func TestReleasesInFlightAreBounded(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		locks := make([]*Lock, inFlightMax+10)
		for i := range locks {
			locks[i], _ = s.Lock(t.Context(), fmt.Sprint(i))
		}
		var before, after int
		f.With(func() { f.Deaf, before = true, f.Received })
		for _, l := range locks {
			l.StartUnlock()
		}
		synctest.Wait()
		f.With(func() { f.Deaf, after = false, f.Received })
		if after-before != inFlightMax {
			t.Errorf("%d releases were sent", after-before)
		}
		f.BreakStream()
		if err := locks[len(locks)-1].Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Each waiter looks every few seconds whether its own session is in its way.
func TestWaitingCostsTheSameForEachWaiter(t *testing.T) {
	needs.Slow(t)
	cpuTime := func() time.Duration {
		var used syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used)
		return time.Duration(used.Utime.Nano() + used.Stime.Nano())
	}
	cost := func(waiters int, length time.Duration) (used time.Duration) {
		bubble(t, func(t *testing.T, f *fake, s *Session) {
			f.OtherTakes("hot")
			for range waiters {
				go func() { _, _ = s.Lock(t.Context(), "hot") }()
			}
			synctest.Wait()
			before := cpuTime()
			time.Sleep(length)
			used = cpuTime() - before
		})
		return used
	}
	if few, many := cost(200, 20*time.Minute), cost(4000, time.Minute); many > 5*few {
		t.Errorf("4,000 waiters cost %v in a minute, and 200 cost %v in 20 minutes", many, few)
	}
}
