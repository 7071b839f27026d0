package throttle

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestOneLinePerKeyAndInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Lines{Interval: time.Minute}
		for i, step := range []struct {
			after      time.Duration
			key        string
			ok         bool
			suppressed int
		}{
			{0, "a", true, 0},
			{0, "a", false, 0},
			{time.Minute - 1, "a", false, 0},
			{0, "b", true, 0},
			{1, "a", true, 2},
			{0, "b", false, 0},
			{time.Minute, "a", true, 0},
		} {
			time.Sleep(step.after)
			if suppressed, ok := l.Count(step.key); ok != step.ok || suppressed != step.suppressed {
				t.Errorf("step %d: allowed %v with %d suppressed, want %v with %d", i, ok, suppressed, step.ok, step.suppressed)
			}
		}
	})
}

func TestAFloodOfKeysIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := Lines{Interval: time.Minute}, 0
		for i := range 4 * keysMax {
			if l.Allow(strconv.Itoa(i)) {
				lines++
			}
		}
		if len(l.keys) != keysMax || lines != keysMax+1 {
			t.Errorf("%d keys are kept, and %d lines allowed", len(l.keys), lines)
		}
		time.Sleep(time.Minute)
		if ok := l.Allow("new"); !ok || len(l.keys) != 1 {
			t.Errorf("after the interval: allowed %v, and %d keys are kept", ok, len(l.keys))
		}
	})
}
