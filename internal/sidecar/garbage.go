//go:build linux

package sidecar

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// gcPercent limits garbage to half of the live memory; Go's default allows as much as
	// the live memory. The memory of a host is for its applications.
	gcPercent = 50
	// garbageMin is how much garbage a busy agent may always have. Most agents have less than
	// 10 MiB of live memory. With half of that as garbage, Go would collect all the time while
	// locks are taken.
	garbageMin = 16 << 20
	// An agent is busy if it allocates garbageMin within busyTime.
	busyTime = 4 * time.Second
)

// limitGarbage decides how much garbage there may be, unless GOGC does. A limit in
// GOMEMLIMIT applies too, because Go then allows less garbage by itself.
func limitGarbage() {
	if os.Getenv("GOGC") != "" {
		return
	}
	debug.SetGCPercent(gcPercent)
	runtime.SetFinalizer(&collection{since: time.Now()}, (*collection).ended)
}

// collection is an unreachable object whose finalizer re-arms itself, so it runs after every GC cycle.
type collection struct {
	busy bool
	// since is when busy was last computed. allocated is the total of allocated bytes at that time.
	since     time.Time
	allocated uint64
}

func (c *collection) ended() {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	debug.SetGCPercent(c.percent(time.Now(), s[0].Value.Uint64(), s[1].Value.Uint64()))
	runtime.SetFinalizer(c, (*collection).ended)
}

// percent returns the GOGC value for a live heap of live bytes. allocated is the total since the
// process started.
func (c *collection) percent(now time.Time, live, allocated uint64) int {
	if slow := now.Sub(c.since) >= busyTime; slow || allocated-c.allocated >= garbageMin {
		*c = collection{busy: !slow, since: now, allocated: allocated}
	}
	if !c.busy {
		return gcPercent
	}
	return int(max(gcPercent, garbageMin*100/max(live, 1<<20)))
}
