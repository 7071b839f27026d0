package sidecar

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

func TestGarbageIsLimited(t *testing.T) {
	for live, want := range map[uint64]int{0: 1600, 8 << 20: 200, 32 << 20: 50, 1 << 30: 50} {
		if got := percentFor(live); got != want {
			t.Errorf("%d%% beside %d bytes, want %d%%", got, live, want)
		}
	}
	before := debug.SetGCPercent(100)
	t.Cleanup(func() { debug.SetGCPercent(before) })
	setting := func() uint64 {
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	t.Setenv("GOGC", "100")
	limitGarbage()
	if got := setting(); got != 100 {
		t.Errorf("%d%% although GOGC says 100", got)
	}
	t.Setenv("GOGC", "")
	limitGarbage()
	for setting() == gcPercent { // the test hangs here if the limit is not set again after a collection
		runtime.GC()
	}
	much := make([]byte, 64<<20)
	for setting() != gcPercent {
		runtime.GC()
	}
	runtime.KeepAlive(much)
}
