package telemetry

import (
	"strconv"
	"strings"
	"testing"
)

func TestAllTenantsKeepTheirSeries(t *testing.T) {
	clean(t, nil)
	tel := setUp(t, Config{})
	var state State
	for i := range tenantsMax {
		state.Tenants = append(state.Tenants, TenantUse{Name: strconv.Itoa(i)})
	}
	stop, err := tel.Instruments().Observe(func() State { return state })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	text := scrape(t, tel, "text/plain")
	series := strings.Count(text, "\n"+tenantRefusals+"{cause=")
	if series != tenantsMax*len(causes) || strings.Contains(text, "otel_metric_overflow") {
		t.Errorf("%d tenants have %d series of refusals, want %d each, and no overflow", tenantsMax, series, len(causes))
	}
}
