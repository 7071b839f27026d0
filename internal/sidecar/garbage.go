//go:build linux

package sidecar

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// gcPercent limits garbage to half of the live memory; Go's default allows as much as
	// the live memory. The memory of a host is for its applications.
	gcPercent = 50
	// garbageMin is how much garbage there may always be. Most agents have less than 10 MiB
	// of live memory. With half of that as garbage, Go would collect all the time while
	// locks are taken.
	garbageMin = 16 << 20
)

// limitGarbage decides how much garbage there may be, unless GOGC does. A limit in
// GOMEMLIMIT applies too, because Go then allows less garbage by itself.
func limitGarbage() {
	if os.Getenv("GOGC") != "" {
		return
	}
	debug.SetGCPercent(gcPercent)
	runtime.SetFinalizer(new(collection), (*collection).ended)
}

// collection is garbage whenever memory is collected, so Go calls its finalizer each time.
// It is not empty, because Go does not finalize objects without a size.
type collection struct{ _ *collection }

func (c *collection) ended() {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(percentFor(live[0].Value.Uint64()))
	runtime.SetFinalizer(c, (*collection).ended)
}

// percentFor returns how much garbage there may be beside so many bytes of live memory.
func percentFor(live uint64) int {
	return int(max(gcPercent, garbageMin*100/max(live, 1<<20)))
}
