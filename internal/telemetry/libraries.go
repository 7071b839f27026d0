package telemetry

import (
	"fmt"

	gometrics "github.com/hashicorp/go-metrics/compat"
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
	return nil
}

// librarySink takes the libraries' measurements. They all report to armon/go-metrics: raft-boltdb
// directly, and the others through the package compat.
type librarySink struct{ to *libraryMetrics }

// SetGauge implements gometrics.MetricSink, as the methods below do.
func (s librarySink) SetGauge(key []string, v float32) { s.SetGaugeWithLabels(key, v, nil) }

// SetGaugeWithLabels sets a gauge.
func (s librarySink) SetGaugeWithLabels(key []string, v float32, labels []gometrics.Label) {
	s.to.measure(libraryGauge, key, float64(v), labels)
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
