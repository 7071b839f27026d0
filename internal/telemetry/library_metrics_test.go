package telemetry

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// served returns what a scrape finds, as text.
func served(t *testing.T, l *libraryMetrics) string {
	t.Helper()
	r := prometheus.NewRegistry()
	if err := r.Register(l); err != nil {
		t.Fatal(err)
	}
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, f := range families {
		text.WriteString(f.String() + "\n")
	}
	return text.String()
}

// Two libraries can measure the same metric under two names.
func TestNamesOfOneMetricAreAddedUp(t *testing.T) {
	l := newLibraryMetrics()
	l.measure(libraryCounter, []string{"raft", "twoWords"}, 1, nil)
	l.measure(libraryCounter, []string{"raft", "two", "words"}, 2, nil)
	l.measure(libraryCounter, []string{"raft", "two", "words"}, 40, []gometrics.Label{{Name: "peer", Value: "a"}})
	l.measure(libraryCounter, []string{"raft", "two", "words"}, -1, nil)
	text := served(t, l)
	for _, want := range []string{`value:3`, `value:40`} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in %s", want, text)
		}
	}
}

func TestUnusedMetricsDisappear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLibraryMetrics()
		for range 3 {
			l.measure(libraryGauge, []string{"old"}, 1, nil)
			l.measure(librarySummary, []string{"new"}, 1, nil)
			time.Sleep(librariesExpiry)
			l.measure(librarySummary, []string{"new"}, 1, nil)
			if text := served(t, l); !strings.Contains(text, "lib_old") || !strings.Contains(text, "lib_new") {
				t.Errorf("after %v: %s", librariesExpiry, text)
			}
			time.Sleep(time.Nanosecond)
			if text := served(t, l); strings.Contains(text, "lib_old") || !strings.Contains(text, "lib_new") {
				t.Errorf("later: %s", text)
			}
		}
	})
}

func TestQuantilesAreThoseOfRecentMeasurements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLibraryMetrics()
		measure := func(from, to int) {
			for v := to; v >= from; v-- {
				l.measure(librarySummary, []string{"took"}, float64(v), nil)
			}
		}
		expect := func(want string) {
			t.Helper()
			var m dto.Metric
			if err := l.current()[0].Write(&m); err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprintf("count %d, sum %.0f", m.Summary.GetSampleCount(), m.Summary.GetSampleSum())
			for _, q := range m.Summary.Quantile {
				got += fmt.Sprintf(", %v: %v", q.GetQuantile(), q.GetValue())
			}
			if got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		measure(1, 100)
		time.Sleep(summaryWindow)
		expect("count 100, sum 5050, 0.5: 50, 0.9: 90, 0.99: 99")
		time.Sleep(time.Nanosecond)
		expect("count 100, sum 5050, 0.5: NaN, 0.9: NaN, 0.99: NaN")
		measure(7, 7)
		expect("count 101, sum 5057, 0.5: 7, 0.9: 7, 0.99: 7")
		measure(1, 3000) // the newest ones are 1 to 1024
		expect("count 3101, sum 4506557, 0.5: 512, 0.9: 922, 0.99: 1014")
	})
}

// Raft measures dozens of things for each entry of its log.
func TestMeasuringAgainDoesNotAllocate(t *testing.T) {
	l := newLibraryMetrics()
	key, labels := []string{"raft", "replication", "appendEntries", "rpc"}, []gometrics.Label{{Name: "peer_id", Value: strings.Repeat("x", 36)}}
	for _, kind := range []libraryKind{libraryGauge, libraryCounter, librarySummary} {
		if got := testing.AllocsPerRun(1000, func() { l.measure(kind, key, 1, labels) }); got > 0 {
			t.Errorf("kind %d: %v allocations", kind, got)
		}
	}
}

func BenchmarkLibraryMetrics(b *testing.B) {
	l := newLibraryMetrics()
	key, labels := []string{"raft", "replication", "appendEntries", "rpc"}, []gometrics.Label{{Name: "peer_id", Value: strings.Repeat("x", 36)}}
	for kind, name := range []string{"gauge", "counter", "summary"} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				l.measure(libraryKind(kind), key, 1, labels)
			}
		})
	}
}
