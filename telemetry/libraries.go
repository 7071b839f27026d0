package telemetry

import (
	"fmt"

	armon "github.com/armon/go-metrics"
	gometrics "github.com/hashicorp/go-metrics"
)

// Libraries adds the internal metrics of Raft, Serf and memberlist to Handler, as
// lib_raft_..., lib_serf_... and lib_memberlist_.... Their names may change. The
// libraries share one process-wide sink, so the last call wins, and only a program's main
// should call Libraries.
func (t *Telemetry) Libraries() error {
	metrics := newLibraryMetrics()
	if err := t.registry.Register(metrics); err != nil {
		return fmt.Errorf("serve the libraries' metrics: %w", err)
	}
	c := gometrics.DefaultConfig("")
	c.EnableHostname, c.EnableHostnameLabel, c.EnableRuntimeMetrics = false, false, false
	c.FilterDefault = true
	if _, err := gometrics.NewGlobal(c, librarySink{metrics}); err != nil {
		return fmt.Errorf("collect the libraries' metrics: %w", err)
	}
	old := armon.DefaultConfig("")
	old.EnableHostname, old.EnableHostnameLabel, old.EnableRuntimeMetrics = false, false, false
	if _, err := armon.NewGlobal(old, boltDBSink{metrics}); err != nil {
		return fmt.Errorf("collect raft-boltdb's metrics: %w", err)
	}
	return nil
}

// librarySink takes the measurements of the libraries that use hashicorp/go-metrics.
type librarySink struct{ to *libraryMetrics }

var (
	_ gometrics.MetricSink               = librarySink{}
	_ gometrics.PrecisionGaugeMetricSink = librarySink{}
)

// SetGauge implements gometrics.MetricSink, as the methods below do.
func (s librarySink) SetGauge(key []string, v float32) { s.SetGaugeWithLabels(key, v, nil) }

// SetGaugeWithLabels sets a gauge.
func (s librarySink) SetGaugeWithLabels(key []string, v float32, labels []gometrics.Label) {
	s.SetPrecisionGaugeWithLabels(key, float64(v), labels)
}

// SetPrecisionGauge sets a gauge.
func (s librarySink) SetPrecisionGauge(key []string, v float64) {
	s.SetPrecisionGaugeWithLabels(key, v, nil)
}

// SetPrecisionGaugeWithLabels sets a gauge.
func (s librarySink) SetPrecisionGaugeWithLabels(key []string, v float64, labels []gometrics.Label) {
	s.to.measure(libraryGauge, key, v, labels)
}

// EmitKey does nothing, because Prometheus has no metric type for individual values.
func (librarySink) EmitKey([]string, float32) {}

// IncrCounter adds to a counter.
func (s librarySink) IncrCounter(key []string, v float32) { s.IncrCounterWithLabels(key, v, nil) }

// IncrCounterWithLabels adds to a counter.
func (s librarySink) IncrCounterWithLabels(key []string, v float32, labels []gometrics.Label) {
	s.to.measure(libraryCounter, key, float64(v), labels)
}

// AddSample adds to a summary.
func (s librarySink) AddSample(key []string, v float32) { s.AddSampleWithLabels(key, v, nil) }

// AddSampleWithLabels adds to a summary.
func (s librarySink) AddSampleWithLabels(key []string, v float32, labels []gometrics.Label) {
	s.to.measure(librarySummary, key, float64(v), labels)
}

// boltDBSink takes the measurements of raft-boltdb. It is the only library here that
// still uses armon/go-metrics, which is the old name of hashicorp/go-metrics. It uses no
// labels.
type boltDBSink struct{ to *libraryMetrics }

func (s boltDBSink) SetGauge(key []string, v float32) {
	s.to.measure(libraryGauge, key, float64(v), nil)
}

func (s boltDBSink) IncrCounter(key []string, v float32) {
	s.to.measure(libraryCounter, key, float64(v), nil)
}

func (s boltDBSink) AddSample(key []string, v float32) {
	s.to.measure(librarySummary, key, float64(v), nil)
}

func (boltDBSink) EmitKey([]string, float32) {}

func (s boltDBSink) SetGaugeWithLabels(key []string, v float32, _ []armon.Label) { s.SetGauge(key, v) }

func (s boltDBSink) IncrCounterWithLabels(key []string, v float32, _ []armon.Label) {
	s.IncrCounter(key, v)
}

func (s boltDBSink) AddSampleWithLabels(key []string, v float32, _ []armon.Label) {
	s.AddSample(key, v)
}
