//go:build linux || darwin

package sidecar

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// gcPercent is the default GOGC: half of Go's 100, to leave the host's memory to applications.
	gcPercent = 50
	// Most live heaps are under 10 MiB, so gcPercent alone would run the GC all the time. garbageMin is
	// the minimum heap growth between GC cycles for a busy agent, and garbageMinIdle for any other.
	garbageMin     = 16 << 20
	garbageMinIdle = 2 << 20
	// An agent is busy if it allocates garbageMin within busyTime.
	busyTime = 4 * time.Second
)

// limitGarbage tunes the garbage collector, unless GOGC is set. GOMEMLIMIT still applies.
// Compared with GOGC=100, it saves 15% of an idle voter's memory, but nothing in a forwarder, and no CPU time.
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
	garbage := uint64(garbageMinIdle)
	if c.busy {
		garbage = garbageMin
	}
	return int(max(gcPercent, garbage*100/max(live, garbageMinIdle)))
}
