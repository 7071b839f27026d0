package telemetry

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// certificateGauge has the gauge whose value is read at each scrape.
type certificateGauge struct {
	meter   metric.Meter
	expires metric.Int64ObservableGauge
}

func (b *builder) certificateGauge() certificateGauge {
	row := tableRow(certificateExpires)
	g, err := b.meter.Int64ObservableGauge(row.Name, metric.WithDescription(row.Help), metric.WithUnit(row.Unit))
	b.addError(err)
	return certificateGauge{b.meter, g}
}

// ObserveCertificate calls expires at every scrape and export, from any goroutine, until
// stop is called. A zero time means that there is no certificate, and omits the metric.
func (i *Instruments) ObserveCertificate(expires func() time.Time) (stop func(), err error) {
	if i == nil {
		return func() {}, nil
	}
	g := i.certificate
	r, err := g.meter.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		if at := expires(); !at.IsZero() {
			to.ObserveInt64(g.expires, at.Unix())
		}
		return nil
	}, g.expires)
	if err != nil {
		return nil, err
	}
	return func() { _ = r.Unregister() }, nil // Unregister fails only if it is called twice
}
