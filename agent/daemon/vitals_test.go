package daemon

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCPUDelay(t *testing.T) {
	const ms = time.Millisecond
	// Each reading of the CPU time stands for a step in which the process gets some, and waits.
	for name, c := range map[string]struct {
		gets, waits func(step int) time.Duration
		want        time.Duration
	}{
		"a CPU of its own":  {always(ms), always(0), 0},
		"busy with a quota": {always(100 * ms), always(400 * ms), 20 * ms},
		"2% of a CPU":       {always(2 * ms), always(100 * ms), 245 * ms},
		"idle, and paused":  {always(ms), once(3, 300*ms), 300 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			step, used := 0, time.Duration(0)
			got := cpuDelay(t.Context(), func() (time.Duration, bool) {
				time.Sleep(c.waits(step))
				used += c.gets(step)
				step++
				return used, true
			})
			if got.Round(ms) != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		})
	}
}

func always(d time.Duration) func(int) time.Duration { return func(int) time.Duration { return d } }

func once(at int, d time.Duration) func(int) time.Duration {
	return func(step int) time.Duration {
		if step == at {
			return d
		}
		return 0
	}
}
