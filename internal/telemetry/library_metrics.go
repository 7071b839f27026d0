package telemetry

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// librariesExpiry is how long a library's metric is served after its last measurement.
// Metrics must expire because some are named after Raft members, which come and go.
const librariesExpiry = time.Minute

// libraryMetrics is a Prometheus collector for the internal metrics of Raft, Serf and
// memberlist. Compared with their own sink, it saves 10% of an idle voter's memory, and 5% of a forwarder's.
//
// Raft and its store take about fifty measurements per log entry, so each must be cheap.
// The Prometheus name is computed once, and cached under the library's own name.
type libraryMetrics struct {
	start time.Time

	mu sync.RWMutex
	// served has each metric under its name and labels.
	served map[string]*libraryMetric
	// known indexes the metrics in served by the libraries' own names. Two such names can map
	// to one metric.
	known map[string]*libraryMetric
}

type libraryMetric struct {
	prometheus.Metric
	record func(value float64, now time.Duration)
	// measured is the time of the last measurement, by libraryMetrics.clock.
	measured atomic.Int64
}

// libraryKind is the type of a library's metric.
type libraryKind byte

const (
	libraryGauge libraryKind = iota
	libraryCounter
	librarySummary
)

func newLibraryMetrics() *libraryMetrics {
	return &libraryMetrics{start: time.Now(), served: make(map[string]*libraryMetric), known: make(map[string]*libraryMetric)}
}

// measure adds one measurement. It may be called from any goroutine.
func (l *libraryMetrics) measure(kind libraryKind, key []string, v float64, labels []gometrics.Label) {
	if kind == libraryCounter && v < 0 {
		return // Prometheus would panic
	}
	var space [256]byte // enough for nearly all names, so that looking one up allocates nothing
	id := append(space[:0], byte(kind))
	for _, part := range key {
		id = append(append(id, part...), 0)
	}
	for _, label := range labels {
		id = append(append(id, label.Name...), 1)
		id = append(append(id, label.Value...), 0)
	}
	l.mu.RLock()
	m := l.known[string(id)]
	l.mu.RUnlock()
	if m == nil {
		m = l.add(string(id), kind, libraryName(kind, key), libraryLabels(labels))
	}
	now := l.clock()
	m.measured.Store(int64(now))
	m.record(v, now)
}

func (l *libraryMetrics) clock() time.Duration { return time.Since(l.start) }

// add returns the metric with this name and these labels. It makes the metric if there
// is none yet.
func (l *libraryMetrics) add(id string, kind libraryKind, name string, labels prometheus.Labels) *libraryMetric {
	m := l.newMetric(kind, name, labels)
	served := string(rune(kind)) + m.Desc().String()
	l.mu.Lock()
	defer l.mu.Unlock()
	if old := l.served[served]; old != nil {
		m = old
	}
	m.measured.Store(int64(l.clock())) // set now, or a scrape could drop the new metric as expired
	l.served[served], l.known[id] = m, m
	return m
}

func (l *libraryMetrics) newMetric(kind libraryKind, name string, labels prometheus.Labels) *libraryMetric {
	switch kind {
	case libraryGauge:
		m := prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: name, ConstLabels: labels})
		return &libraryMetric{Metric: m, record: func(v float64, _ time.Duration) { m.Set(v) }}
	case libraryCounter:
		m := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: name, ConstLabels: labels})
		return &libraryMetric{Metric: m, record: func(v float64, _ time.Duration) { m.Add(v) }}
	default:
		m := &recentSummary{desc: prometheus.NewDesc(name, name, nil, labels), clock: l.clock}
		return &libraryMetric{Metric: m, record: m.record}
	}
}

// Describe implements prometheus.Collector. It sends nothing, because the metrics are not
// known in advance.
func (l *libraryMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. It forgets what was not measured for
// librariesExpiry.
func (l *libraryMetrics) Collect(to chan<- prometheus.Metric) {
	for _, m := range l.current() {
		to <- m
	}
}

func (l *libraryMetrics) current() []prometheus.Metric {
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := int64(l.clock() - librariesExpiry)
	expired := func(_ string, m *libraryMetric) bool { return m.measured.Load() < oldest }
	maps.DeleteFunc(l.known, expired)
	maps.DeleteFunc(l.served, expired)
	all := make([]prometheus.Metric, 0, len(l.served))
	for _, m := range l.served {
		all = append(all, m.Metric)
	}
	return all
}
