package raftlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestLockAll(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		locks, err := s.LockAll(t.Context(), []string{"b", "a", "b", "c"})
		if err != nil || len(locks) != 3 || !locks.Valid() {
			t.Fatalf("%d locks, %v", len(locks), err)
		}
		if err := locks.Unlock(t.Context()); err != nil || locks.Valid() {
			t.Errorf("unlock: %v", err)
		}
		f.wantNoLeftovers()
		if locks, err := s.LockAll(t.Context(), nil); err != nil || len(locks) != 0 || !locks.Valid() || locks.Unlock(t.Context()) != nil {
			t.Errorf("no names: %v, %v", locks, err)
		}
	})
}

// stopAnsweringTries makes the agent deaf when it gets the first try, and so after the first lock of a LockAll.
func (f *fake) stopAnsweringTries() {
	f.With(func() { f.OnRequest = func(m *message) { f.Deaf = f.Deaf || m.GetAcquire().GetTry() } })
}

func TestLockAllTriesTogether(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.stopAnsweringTries()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.LockAll(ctx, numbered("a", 100)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without answers: %v", err)
		}
		synctest.Wait()
		sent := strings.Join(f.Sent(), " ")
		if strings.Count(sent, "acquire") != 1+triesMax || strings.Count(sent, "cancel") != 1+triesMax {
			t.Errorf("want %d acquires and their cancels: %s", 1+triesMax, sent)
		}
	})
}

// If this caller took b for a moment, it could take it away from the one who gets a before it.
func TestLockAllWaitsForItsTurnBeforeItTries(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := s.LockAll(ctx, []string{"b", "a"})
		if sent := strings.Join(f.Sent(), " "); !errors.Is(err, context.DeadlineExceeded) || strings.Count(sent, "acquire") != 1 {
			t.Errorf("%v; sent: %s", err, sent)
		}
	})
}

// Together, these callers want more locks than a session may have unanswered requests.
func TestManyCallersOfLockAll(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		var all sync.WaitGroup
		const callers = unansweredMax/triesMax + 2
		for caller := range callers {
			f.OtherTakes(fmt.Sprint(caller, "/0"))
			all.Go(func() {
				if locks, err := s.LockAll(t.Context(), numbered(fmt.Sprint(caller), triesMax)); err != nil || len(locks) != triesMax {
					t.Errorf("%d locks, %v", len(locks), err)
				}
			})
		}
		synctest.Wait()
		f.With(func() { f.Deaf = true })
		for caller := range callers {
			f.OtherLeaves(fmt.Sprint(caller, "/0"))
		}
		synctest.Wait()
		f.With(func() { f.Deaf = false })
		f.BreakStream() // all requests are sent again
		all.Wait()
	})
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, "/", i))
	}
	return names
}

// While one lock is held for long, LockAll waits for that one and holds none of the others.
func TestLockAllHoldsNothingWhileItWaits(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("b")
		time.AfterFunc(time.Minute, func() {
			if f.Holder("a") != 0 || f.Holder("c") != 0 {
				t.Error("a or c is held while LockAll waits for b")
			}
			f.OtherLeaves("b")
		})
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		locks, err := s.LockAll(ctx, []string{"a", "b", "c"}, WithHoldAtLeast(time.Hour))
		if err != nil || !locks.Valid() || time.Since(start) != time.Minute {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		f.With(func() { // "a" was given back without its minimum time
			for _, m := range f.Log {
				if m.GetRelease() != nil {
					t.Errorf("released: %v", m)
				}
			}
		})
	})
}

// Workers use the locks without a break, so they are never free at the same time.
func TestLockAllGetsItsTurn(t *testing.T) {
	for name, c := range map[string]struct {
		workers     []string // each takes these locks, one inside the other
		work, limit time.Duration
	}{
		"short holds":                 {[]string{"a", "a", "b", "b", "c", "c"}, 50 * time.Millisecond, time.Second},
		"long holds":                  {[]string{"a", "a", "b", "b", "c", "c"}, time.Minute, time.Hour},
		"nested in the reverse order": {[]string{"a", "a", "ba", "ba", "cba", "cba"}, 50 * time.Millisecond, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				var workers sync.WaitGroup
				for i, names := range c.workers {
					workers.Go(func() {
						for ctx.Err() == nil {
							var held Locks
							for _, name := range names {
								if l, err := s.Lock(ctx, string(name)); err == nil {
									held = append(held, l)
								}
							}
							time.Sleep(c.work + c.work/20*time.Duration(i))
							_ = held.Unlock(t.Context())
						}
					})
				}
				time.Sleep(c.work)
				locks, err := s.LockAll(ctx, []string{"a", "b", "c"})
				if err != nil || !locks.Valid() {
					t.Errorf("valid %v: %v", locks.Valid(), err)
				}
				cancel()
				workers.Wait()
			})
		})
	}
}

func TestLockAllStartsTheMaximumTimeWhenItReturns(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		const atMost = 100 * time.Millisecond
		f.OtherTakes("b")
		time.AfterFunc(2*atMost, func() { f.OtherLeaves("b") })
		locks, err := s.LockAll(t.Context(), []string{"a", "b"}, WithHoldAtMost(atMost))
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for _, l := range locks {
			if <-l.Lost(); time.Since(began) != atMost {
				t.Errorf("%s was lost after %v", l.Name(), time.Since(began))
			}
		}
	})
}

func TestLockAllGivesUp(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.OtherTakes("b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if locks, err := s.LockAll(ctx, []string{"a", "b"}); !errors.Is(err, context.DeadlineExceeded) || locks != nil {
			t.Errorf("context: %v, %v", locks, err)
		}
		if _, err := s.LockAll(t.Context(), []string{"a", ""}); !errors.Is(err, ErrInvalid) {
			t.Errorf("no name: %v", err)
		}
		if _, err := s.LockAll(t.Context(), []string{"a", "\xff"}); !errors.Is(err, ErrInvalid) {
			t.Errorf("a name that is not UTF-8: %v", err)
		}
		if took := time.Since(start); took != time.Minute {
			t.Errorf("took %v", took)
		}
		synctest.Wait()
		f.wantNoLeftovers()
	})
}

// The first lock is taken away while the others are being taken. The caller must not get it.
func TestLockAllLosesOneOnTheWay(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() {
			f.OnRequest = func(m *message) {
				if m.GetAcquire().GetLock() == "b" {
					f.Lose(f.Claims("a")[0].Standing.Seq, raftlockv1.Reason_REASON_REVOKED)
				}
			}
		})
		locks, err := s.LockAll(t.Context(), []string{"a", "b", "c"})
		if !errors.Is(err, ErrLost) || locks != nil {
			t.Errorf("%v, %v", locks, err)
		}
		f.With(func() { f.OnRequest = nil })
		synctest.Wait()
		f.wantNoLeftovers()
	})
}

// The work under several locks has one context. It must end with the first lock that is lost, and
// tell LockAgain of all of them.
func TestContextOfSeveralLocks(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		for lost := range 3 {
			locks, err := s.LockAll(t.Context(), []string{"a", "b", "c"})
			if err != nil {
				t.Fatal(err)
			}
			ctx := locks.Context()
			for _, l := range locks {
				again := granted(t)(s.LockAgain(ctx, l.Name()))
				if err := again.Unlock(ctx); err != nil || ctx.Err() != nil {
					t.Errorf("%s again: %v, context: %v", l.Name(), err, ctx.Err())
				}
			}
			f.With(func() {
				f.Lose(locks[lost].seq, raftlockv1.Reason_REASON_REVOKED)
			})
			<-ctx.Done()
			if err := context.Cause(ctx); !errors.Is(err, ErrLost) {
				t.Errorf("lock %d was lost: %v", lost, err)
			}
			_ = locks.Unlock(t.Context())
		}
		if err := (Locks{}).Context().Err(); err != nil {
			t.Errorf("no locks: %v", err)
		}
	})
}

// Many callers want overlapping locks in any order. Each must get its turn, and nobody may have
// a lock that another one has.
func TestLockAllInAnyOrder(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		names := []string{"a", "b", "c", "d"}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		var mu sync.Mutex
		users := map[string]int{}
		use := func(locks Locks, by int) {
			mu.Lock()
			defer mu.Unlock()
			for _, l := range locks {
				if users[l.Name()] += by; users[l.Name()] > 1 {
					t.Errorf("%s is held twice", l.Name())
				}
			}
		}
		var all sync.WaitGroup
		for i := range uint64(6) {
			random := rand.New(rand.NewPCG(i, 1))
			all.Go(func() {
				for range 20 {
					var wanted []string
					for _, j := range random.Perm(len(names))[:2+random.IntN(3)] {
						wanted = append(wanted, names[j])
					}
					locks, err := s.LockAll(ctx, wanted)
					if err != nil {
						t.Errorf("%v: %v", wanted, err)
						return
					}
					use(locks, 1)
					time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
					use(locks, -1)
					if err := locks.Unlock(ctx); err != nil {
						t.Errorf("unlock: %v", err)
					}
				}
			})
		}
		all.Wait()
	})
}

func TestLockAgain(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		outer := granted(t)(s.LockAgain(t.Context(), "a"))
		inner := granted(t)(s.LockAgain(outer.Context(), "a"))
		innermost := granted(t)(s.LockAgain(inner.Context(), "a"))
		if tokenOf(t, inner) != tokenOf(t, outer) || inner.Name() != "a" || inner.Left() != outer.Left() || inner.Deadline() != outer.Deadline() {
			t.Error("another hold")
		}
		// Go programs often unlock twice: when they are done, and deferred. That must not
		// release the lock of the caller.
		for range 3 {
			if err := inner.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
		}
		if _, err := inner.Token(); !errors.Is(err, ErrReleased) || inner.Left() != 0 || !errors.Is(context.Cause(inner.Context()), ErrReleased) {
			t.Errorf("the handle that was unlocked: %v", err)
		}
		innermost.Discard()
		innermost.Discard()
		if !outer.Valid() || outer.Context().Err() != nil || f.Holder("a") == 0 {
			t.Error("released too early")
		}
		if err := outer.Unlock(t.Context()); err != nil || f.Holder("a") != 0 {
			t.Errorf("released: %v", err)
		}
		if _, err := s.LockAgain(outer.Context(), "a"); !errors.Is(err, ErrReleased) {
			t.Errorf("after the release: %v", err)
		}
	})
}

// The caller's handle is unlocked first, as when a function leaves work to a goroutine. The lock
// stays held until that is done too.
func TestLockAgainOutlivesItsCaller(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		outer := mustLock(t, s, "a")
		inner := granted(t)(s.LockAgain(outer.Context(), "a"))
		if err := outer.Unlock(t.Context()); err != nil || outer.Valid() || !inner.Valid() || inner.Context().Err() != nil {
			t.Errorf("%v; outer valid %v, inner valid %v", err, outer.Valid(), inner.Valid())
		}
		if err := inner.Unlock(t.Context()); err != nil || f.Holder("a") != 0 || outer.Context().Err() == nil {
			t.Errorf("released: %v", err)
		}
	})
}

// A common mistake: the caller has the lock already, and waits for itself.
func TestLockWaitsForItself(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		mustLock(t, s, "a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.LockAgain(ctx, "a"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "this session holds it itself") {
			t.Errorf("%v", err)
		}
	})
}

func TestLockAgainWhenItIsLost(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		outer := mustLock(t, s, "a")
		inner := granted(t)(s.LockAgain(outer.Context(), "a"))
		f.host.jump(time.Minute)
		if _, err := s.LockAgain(outer.Context(), "a"); !errors.Is(err, ErrLost) {
			t.Errorf("again: %v", err)
		}
		wantLost(t, inner)
		wantLost(t, outer)
	})
}

// The code that calls LockAgain relies on being alone.
func TestLockAgainIsAlone(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		permit := granted(t)(s.Lock(t.Context(), "gpu", WithPermits(3)))
		if _, err := s.LockAgain(permit.Context(), "gpu"); !errors.Is(err, ErrInvalid) {
			t.Errorf("a lock with permits: %v", err)
		}
		outer := mustLock(t, s, "a")
		inner := granted(t)(s.LockAgain(outer.Context(), "a"))
		if err := outer.Downgrade(t.Context()); !errors.Is(err, ErrInvalid) || !inner.Valid() || inner.Shared() {
			t.Errorf("downgrade: %v", err)
		}
		if err := inner.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.With(func() { f.Deaf = true })
		go func() { _ = outer.Downgrade(t.Context()) }()
		synctest.Wait()
		if _, err := s.LockAgain(outer.Context(), "a"); !errors.Is(err, ErrInvalid) {
			t.Errorf("while the lock is being downgraded: %v", err)
		}
	})
}

func TestLockAgainOfOtherLocks(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		shared := granted(t)(s.RLock(t.Context(), "a"))
		if _, err := s.LockAgain(shared.Context(), "a"); !errors.Is(err, ErrInvalid) {
			t.Errorf("a lock that is only shared: %v", err)
		}
		other := granted(t)(s.LockAgain(shared.Context(), "b"))
		if err := other.Unlock(t.Context()); err != nil || !shared.Valid() {
			t.Errorf("another lock: %v", err)
		}
	})
}
