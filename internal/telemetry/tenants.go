package telemetry

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// tenantsMax is how many tenants fit into the metrics.
const tenantsMax = 5000

// seriesMax limits the series of each metric, because the SDK has no limit for a single one. The refusals have the
// most. The SDK keeps the last series for otel_metric_overflow, into which it merges all further ones.
var seriesMax = tenantsMax*len(causes) + 1

// TenantUse is what the leader has counted of one tenant.
type TenantUse struct {
	Name                           string
	Sidecars, SidecarsMax          int64
	MemoryBytes, MemoryBytesMax    int64
	Requests, RequestsPerSecondMax int64
	// Refusals has a count for each value of the label cause that has occurred.
	Refusals map[string]uint64
}

// tenantMetrics has the instruments whose values are read from State.Tenants and State.OwnTenant, by name.
type tenantMetrics map[string]metric.Int64Observable

func (b *builder) tenantMetrics() tenantMetrics {
	m := tenantMetrics{}
	for _, name := range []string{
		tenantSidecars, tenantSidecarsMax, tenantMemory, tenantMemoryMax, tenantRequests, tenantRequestsMax, tenantRefusals,
		ownSidecars, ownSidecarsMax, ownMemory, ownMemoryMax, ownRequestsMax, ownRefusals,
	} {
		var err error
		if row := tableRow(name); row.Kind == Counter {
			m[name], err = b.meter.Int64ObservableCounter(name, metric.WithDescription(row.Help))
		} else {
			m[name], err = b.meter.Int64ObservableGauge(name, metric.WithDescription(row.Help))
		}
		b.addError(err)
	}
	return m
}

// with returns others and the instruments of m.
func (m tenantMetrics) with(others ...metric.Observable) []metric.Observable {
	for _, instrument := range m {
		others = append(others, instrument)
	}
	return others
}

func (m tenantMetrics) observe(to metric.Observer, t TenantUse) {
	m.observeAs(to, t, tenantRefusals, map[string]int64{
		tenantSidecars: t.Sidecars, tenantSidecarsMax: t.SidecarsMax, tenantMemory: t.MemoryBytes, tenantMemoryMax: t.MemoryBytesMax,
		tenantRequests: t.Requests, tenantRequestsMax: t.RequestsPerSecondMax,
	})
}

// observeOwn is observe for a sidecar. Its metrics have other names, so that sums over the leader's stay right.
func (m tenantMetrics) observeOwn(to metric.Observer, t TenantUse) {
	m.observeAs(to, t, ownRefusals, map[string]int64{
		ownSidecars: t.Sidecars, ownSidecarsMax: t.SidecarsMax, ownMemory: t.MemoryBytes, ownMemoryMax: t.MemoryBytesMax, ownRequestsMax: t.RequestsPerSecondMax,
	})
}

func (m tenantMetrics) observeAs(to metric.Observer, t TenantUse, refusals string, values map[string]int64) {
	tenant := attribute.String("tenant", t.Name)
	for name, value := range values {
		to.ObserveInt64(m[name], value, metric.WithAttributes(tenant))
	}
	for _, cause := range causes {
		to.ObserveInt64(m[refusals], int64(t.Refusals[cause]), metric.WithAttributes(tenant, attribute.String("cause", cause)))
	}
}
