package daemon

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCPUDelay(t *testing.T) {
	for name, c := range map[string]struct{ gets, of, want time.Duration }{
		"a CPU of its own":   {time.Millisecond, time.Millisecond, 0},
		"busy on eight CPUs": {800 * time.Millisecond, 100 * time.Millisecond, 0},
		"busy on half a CPU": {50 * time.Millisecond, 100 * time.Millisecond, 5 * time.Millisecond},
		"2% of a CPU":        {2 * time.Millisecond, 100 * time.Millisecond, 245 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := time.Duration(0)
			got := cpuDelay(func() (time.Duration, bool) {
				if calls++; calls > 1 {
					time.Sleep(c.of)
				}
				return calls * c.gets, true
			})
			if got.Round(time.Millisecond) != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		})
	}
}
