package telemetry

import (
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Pattern selects locks that have metrics of their own. The metrics show only its label.
type Pattern struct {
	Label string
	// Matches is called for every grant with a mutex held, so it must be quick.
	Matches func(lock string) bool
}

// oldestAge is how long the ages of the oldest holds are reused. Finding them scans all holds.
const oldestAge = 100 * time.Millisecond

// patternMetrics counts the grants of each pattern, and finds its oldest hold. A lock counts for every
// pattern that it matches, but not while it is only kept for its minimum time.
//
// The figures are this agent's own, so an election resets nothing. After a restart, the age of a
// session's hold counts from the next scrape, and that of a plain hold from its next renewal. A plain
// hold that is force-released, or released at another agent, counts until its TTL would have ended.
type patternMetrics struct {
	patterns []Pattern
	labels   []metric.MeasurementOption // for each pattern
	grants   metric.Int64Counter
	oldest   metric.Float64ObservableGauge

	mu   sync.Mutex // guards the rest
	at   time.Time  // when ages was computed
	ages []time.Duration
}

func (b *builder) patternMetrics(patterns []Pattern) *patternMetrics {
	oldest, err := b.meter.Float64ObservableGauge(patternOldest, metric.WithDescription(tableRow(patternOldest).Help))
	b.addError(err)
	m := &patternMetrics{patterns: patterns, grants: b.counter(patternGrants), oldest: oldest, ages: make([]time.Duration, len(patterns))}
	for _, p := range patterns {
		label := metric.WithAttributes(attribute.String("pattern", p.Label))
		m.labels = append(m.labels, label)
		m.grants.Add(noCall, 0, label) // or Prometheus would see no increase at the first grant
	}
	return m
}

// Took counts a grant for each pattern that matches the lock.
func (i *Instruments) Took(lock string) {
	if i == nil {
		return
	}
	m := i.state.patterns
	for n, p := range m.patterns {
		if p.Matches(lock) {
			m.grants.Add(noCall, 1, m.labels[n])
		}
	}
}

func (m *patternMetrics) observe(to metric.Observer, holds func() []measure.Hold) {
	if len(m.patterns) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.at) >= oldestAge {
		m.findOldest(holds())
		m.at = time.Now()
	}
	for n, age := range m.ages {
		to.ObserveFloat64(m.oldest, age.Seconds(), m.labels[n])
	}
}

func (m *patternMetrics) findOldest(holds []measure.Hold) {
	clear(m.ages)
	for _, h := range holds {
		for n, p := range m.patterns {
			if h.Age > m.ages[n] && p.Matches(h.Lock) {
				m.ages[n] = h.Age
			}
		}
	}
}
