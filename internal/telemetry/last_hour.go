package telemetry

import (
	"sort"
	"sync"
	"time"
)

// minutesKept is how many minutes lastHour remembers.
const minutesKept = 60

// Minute says how fast this agent answered acquires during one minute.
type Minute struct {
	Start time.Time
	// Count is the number of answers. Median is their p50 latency, and Slow their p99. Both are
	// estimated from the buckets of the histogram.
	Count        uint64
	Median, Slow time.Duration
}

// lastHour keeps the last hour's acquire latencies, for users without a metrics server.
type lastHour struct {
	mu      sync.Mutex // guards minutes, for a moment only
	minutes [minutesKept]bucketsOfMinute
}

type bucketsOfMinute struct {
	number int64      // minutes since 1970
	counts [17]uint64 // one per bound in quickBounds, plus an overflow bucket
}

func (h *lastHour) record(now time.Time, took time.Duration) {
	bucket := sort.SearchFloat64s(quickBounds, took.Seconds())
	number := now.Unix() / 60
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.minutes[number%minutesKept]
	if m.number != number {
		*m = bucketsOfMinute{number: number}
	}
	m.counts[bucket]++
}

// LastHour returns one element for each minute of the last hour, the oldest first. The last one is
// not over yet.
func (i *Instruments) LastHour(now time.Time) []Minute {
	out := make([]Minute, 0, minutesKept)
	if i == nil {
		return out
	}
	i.hour.mu.Lock()
	defer i.hour.mu.Unlock()
	last := now.Unix() / 60
	for number := last - minutesKept + 1; number <= last; number++ {
		one := Minute{Start: time.Unix(number*60, 0).UTC()}
		if m := &i.hour.minutes[number%minutesKept]; m.number == number {
			for _, n := range m.counts {
				one.Count += n
			}
			one.Median, one.Slow = m.quantile(one.Count, .5), m.quantile(one.Count, .99)
		}
		out = append(out, one)
	}
	return out
}

// quantile estimates a latency quantile by linear interpolation within a bucket.
func (m *bucketsOfMinute) quantile(count uint64, part float64) time.Duration {
	rank, below := part*float64(count), 0.
	for bucket, n := range m.counts {
		if n == 0 || below+float64(n) < rank {
			below += float64(n)
			continue
		}
		if bucket == len(quickBounds) {
			break // longer than the highest bound
		}
		from := 0.
		if bucket > 0 {
			from = quickBounds[bucket-1]
		}
		return time.Duration((from + (quickBounds[bucket]-from)*(rank-below)/float64(n)) * float64(time.Second))
	}
	return time.Duration(quickBounds[len(quickBounds)-1] * float64(time.Second))
}
