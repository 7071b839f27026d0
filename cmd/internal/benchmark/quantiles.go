package benchmark

import (
	"math"
	"time"
)

const (
	// growth is the ratio between the upper bounds of two neighbouring buckets.
	growth = 1.01
	// bucketsMax is the number of buckets. They cover from 1 microsecond to more than an
	// hour.
	bucketsMax = 2300
)

// Latencies is a latency histogram of fixed size. The zero value is ready to use. It is not safe
// for use by several goroutines.
type Latencies struct {
	counts [bucketsMax]uint64
	n      uint64
	max    time.Duration
}

// Add counts one latency.
func (l *Latencies) Add(d time.Duration) {
	l.counts[bucketOf(d)]++
	l.n++
	l.max = max(l.max, d)
}

// Merge adds all counts of other.
func (l *Latencies) Merge(other *Latencies) {
	for i, n := range other.counts {
		l.counts[i] += n
	}
	l.n += other.n
	l.max = max(l.max, other.max)
}

func bucketOf(d time.Duration) int {
	if d <= time.Microsecond {
		return 0
	}
	return min(int(math.Ceil(math.Log(float64(d)/float64(time.Microsecond))/math.Log(growth))), bucketsMax-1)
}

// At returns the q-quantile: At(0.99) is the p99 latency. It returns 0 if there are no latencies.
func (l *Latencies) At(q float64) time.Duration {
	rank := max(uint64(math.Ceil(q*float64(l.n))), 1)
	for i, n := range l.counts {
		if n >= rank {
			bound := time.Duration(float64(time.Microsecond) * math.Pow(growth, float64(i)))
			return min(bound, l.max)
		}
		rank -= n
	}
	return l.max
}

// Quantiles is a summary of latencies. In JSON its times are in nanoseconds.
type Quantiles struct {
	Count uint64        `json:"count"`
	P50   time.Duration `json:"p50_nanos"`
	P90   time.Duration `json:"p90_nanos"`
	P99   time.Duration `json:"p99_nanos"`
	Max   time.Duration `json:"max_nanos"`
}

// Quantiles returns the summary.
func (l *Latencies) Quantiles() Quantiles {
	return Quantiles{Count: l.n, P50: l.At(0.5), P90: l.At(0.9), P99: l.At(0.99), Max: l.max}
}
