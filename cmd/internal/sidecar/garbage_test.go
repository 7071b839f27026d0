package sidecar

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestOnlyABusyAgentHasMuchGarbage(t *testing.T) {
	now := time.Now()
	c := collection{since: now}
	var allocated uint64
	for i, step := range []struct {
		after           time.Duration
		live, allocates uint64
		want            int
	}{
		{time.Millisecond, 4 << 20, 8 << 20, 50}, // the start
		{time.Minute, 4 << 20, 16 << 20, 50},
		{time.Second, 8 << 20, 16 << 20, 200},
		{time.Second, 0, 1 << 20, 800},
		{time.Second, 1 << 30, 1 << 30, 50},
		{2 * time.Minute, 4 << 20, 1 << 20, 50},
		{2 * time.Minute, 1 << 20, 1 << 20, 100},
	} {
		now, allocated = now.Add(step.after), allocated+step.allocates
		if got := c.percent(now, step.live, allocated); got != step.want {
			t.Errorf("step %d: %d%%, want %d%%", i, got, step.want)
		}
	}
}

var garbage []byte

func TestGarbageIsLimited(t *testing.T) {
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
		garbage = make([]byte, garbageMin/4)
		runtime.GC()
	}
	much := make([]byte, 64<<20)
	for setting() != gcPercent {
		runtime.GC()
	}
	runtime.KeepAlive(much)
}
