package handshakelimit

import (
	"sync"
	"time"
)

const (
	// floodSpeedUp is how many times sooner a silent connection is stalled during a flood. At least 25,000 a second
	// then make room.
	floodSpeedUp = 50
	// samplesPerStall is how many connections of a flood still get the full time, within each such time.
	samplesPerStall = 4
)

// flood tells a flood of silent connections from a crowd of diallers whose first bytes are late. They look alike
// until the diallers speak. So a flood begins when a connection has had its full time at a full Gate, and has stayed
// silent. It lasts only while samples do the same, so diallers that are closed too soon cannot prolong it.
type flood struct {
	stalledAfter time.Duration

	mu                sync.Mutex // guards the rest
	until, nextSample time.Time
}

// confirm begins or prolongs the flood, for long enough that the next samples can stall.
func (f *flood) confirm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.until = time.Now().Add(2 * f.stalledAfter)
}

// hurries reports whether a new connection gets only the short time. During a flood, all do but the samples.
func (f *flood) hurries() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if now.Before(f.nextSample) {
		return now.Before(f.until)
	}
	f.nextSample = now.Add(f.stalledAfter / samplesPerStall)
	return false
}
