package raftlock

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestExtendReplacesTheMaximumTime(t *testing.T) {
	for name, c := range map[string]struct {
		opts []LockOption
		d    time.Duration
	}{
		"longer":  {[]LockOption{WithHoldAtMost(time.Minute)}, 2 * time.Minute},
		"shorter": {[]LockOption{WithHoldAtMost(time.Hour)}, time.Millisecond},
		"first":   {nil, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, f *fake, s *Session) {
				l := granted(t)(s.Lock(t.Context(), "a", c.opts...))
				again := granted(t)(s.LockAgain(l.Context(), "a"))
				time.Sleep(50 * time.Second)
				if err := again.Extend(c.d); err != nil {
					t.Fatal(err)
				}
				time.Sleep(c.d - time.Nanosecond)
				if synctest.Wait(); f.Holder("a") == 0 {
					t.Fatal("released early")
				}
				time.Sleep(time.Nanosecond)
				if synctest.Wait(); f.Holder("a") != 0 {
					t.Fatal("held after the maximum time")
				}
				wantLost(t, l)
			})
		})
	}
}

// No timer runs while the host is suspended, so Extend has to compare the clock.
func TestExtendRevivesNoLock(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := granted(t)(s.Lock(t.Context(), "a", WithHoldAtMost(2*time.Second)))
		synctest.Wait()
		f.host.jump(2 * time.Second)
		if err := l.Extend(time.Hour); !errors.Is(err, ErrLost) || l.Valid() {
			t.Errorf("after the maximum time: %v, valid %v", err, l.Valid())
		}
		l = mustLock(t, s, "b")
		l.StartUnlock()
		if err := l.Extend(time.Hour); !errors.Is(err, ErrReleased) {
			t.Errorf("after the release: %v", err)
		}
	})
}

func TestExtendLeavesTheLeaseAlone(t *testing.T) {
	bubble(t, func(t *testing.T, _ *fake, s *Session) {
		l := mustLock(t, s, "a")
		lease := l.Deadline()
		for d, want := range map[time.Duration]error{0: ErrInvalid, -time.Second: ErrInvalid, math.MaxInt64: nil} {
			if err := l.Extend(d); !errors.Is(err, want) || l.Deadline() != lease {
				t.Errorf("Extend(%v): %v; the deadline moved by %v", d, err, l.Deadline()-lease)
			}
		}
	})
}
