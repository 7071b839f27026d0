package sim

import (
	"math"
	"sort"
	"sync/atomic"
	"time"
)

// Clock is a host's lease clock. It follows the bubble's time, with an offset and a rate
// of its own. It never goes back, and runs also while the host is paused or down. It is
// safe for concurrent use.
type Clock struct {
	now func() time.Duration
	// pieces is never changed in place, only replaced, so readers need no lock. Writers
	// must hold World.mu.
	pieces atomic.Pointer[[]piece]
}

// piece is a time during which the clock's rate is constant.
type piece struct {
	at      time.Duration // when it began, in true time
	reading time.Duration // what the clock showed then
	rate    float64
}

func newClock(now func() time.Duration, offset time.Duration) *Clock {
	c := &Clock{now: now}
	c.pieces.Store(&[]piece{{at: 0, reading: offset, rate: 1}})
	return c
}

// Read returns what the clock shows now.
func (c *Clock) Read() time.Duration { return c.At(c.now()) }

// At returns what the clock shows at a true time. For a time in the future, it assumes
// that the rate does not change.
func (c *Clock) At(when time.Duration) time.Duration {
	p := find(*c.pieces.Load(), func(p piece) bool { return p.at > when })
	return p.reading + scale(when-p.at, p.rate)
}

// True returns the true time at which the clock shows reading, exact to a nanosecond. For a
// reading in the future, it assumes that the rate does not change.
func (c *Clock) True(reading time.Duration) time.Duration {
	p := find(*c.pieces.Load(), func(p piece) bool { return p.reading > reading })
	return p.at + scale(reading-p.reading, 1/p.rate)
}

// find returns the last piece before the first one for which past is true.
func find(pieces []piece, past func(piece) bool) piece {
	i := sort.Search(len(pieces), func(i int) bool { return past(pieces[i]) })
	return pieces[max(i-1, 0)]
}

// setRate begins a new piece now, with another rate. The caller holds World.mu.
func (c *Clock) setRate(rate float64) {
	now := c.now()
	old := *c.pieces.Load()
	next := piece{at: now, reading: c.At(now), rate: rate}
	if last := len(old) - 1; old[last].at == now {
		next.reading = old[last].reading
		old = old[:last]
	}
	pieces := append(append([]piece(nil), old...), next)
	c.pieces.Store(&pieces)
}

func scale(d time.Duration, rate float64) time.Duration {
	if rate == 1 {
		return d
	}
	return time.Duration(math.Round(float64(d) * rate))
}
