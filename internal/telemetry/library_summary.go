package telemetry

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// The quantiles of a summary are those of its measurements in the last summaryWindow. If there
// were more than summarySamples, only the newest ones count.
const (
	summaryWindow  = 10 * time.Second
	summarySamples = 1024
)

// recentSummary is a summary that only stores its measurements. It computes the quantiles when
// Prometheus reads it. Prometheus' own summary sorts all measurements as they come, which costs
// too much for what Raft measures with each commit.
type recentSummary struct {
	desc  *prometheus.Desc
	clock func() time.Duration

	mu     sync.Mutex // guards the rest
	count  uint64
	sum    float64
	newest []sample // a ring: measurement number n is at n % summarySamples
}

type sample struct {
	at    time.Duration
	value float64
}

func (s *recentSummary) record(value float64, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.newest) < summarySamples {
		s.newest = append(s.newest, sample{})
	}
	s.newest[s.count%summarySamples] = sample{now, value}
	s.count++
	s.sum += value
}

// Desc implements prometheus.Metric.
func (s *recentSummary) Desc() *prometheus.Desc { return s.desc }

// Write implements prometheus.Metric.
func (s *recentSummary) Write(to *dto.Metric) error {
	count, sum, recent := s.read()
	slices.Sort(recent)
	quantiles := make(map[float64]float64)
	for _, q := range []float64{0.5, 0.9, 0.99} {
		quantiles[q] = math.NaN()
		if len(recent) > 0 {
			quantiles[q] = recent[int(math.Ceil(q*float64(len(recent))))-1]
		}
	}
	m, err := prometheus.NewConstSummary(s.desc, count, sum, quantiles)
	if err != nil {
		return err
	}
	return m.Write(to)
}

func (s *recentSummary) read() (count uint64, sum float64, recent []float64) {
	oldest := s.clock() - summaryWindow
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.newest {
		if x.at >= oldest {
			recent = append(recent, x.value)
		}
	}
	return s.count, s.sum, recent
}
