package telemetry

import (
	"slices"
	"strings"
	"testing"
	"time"

	armon "github.com/armon/go-metrics"
	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
)

// The metrics of Raft and Serf can never have one of the eight fixed names.
func TestLibrariesAreBesideTheTable(t *testing.T) {
	clean(t, nil)
	tel := setUp(t, Config{})
	something(t, tel.Instruments())
	withLibraries(t, tel)
	gometrics.IncrCounter([]string{"raft", "apply"}, 1)
	gometrics.SetGauge([]string{"raft", "term"}, 99)
	gometrics.MeasureSince([]string{"serf", "queue", "Event"}, time.Now())
	armon.SetGauge([]string{"raft", "boltdb", "freelistBytes"}, 7)
	gometrics.SetGaugeWithLabels([]string{"memberlist", "node", "instances"}, 3, []gometrics.Label{{Name: "node_state", Value: "alive"}})
	text := scrape(t, tel, "")
	for _, want := range []string{"\nlib_raft_apply_total 1\n", "\nlib_raft_term 99\n", "\nraft_term 5\n", "\nlib_serf_queue_event_count 1\n",
		"\nlib_raft_boltdb_freelist_bytes 7\n", "\nlib_memberlist_node_instances{node_state=\"alive\"} 3\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not there", want)
		}
	}
}

func withLibraries(t *testing.T, tel *Telemetry) {
	t.Helper()
	if err := tel.Libraries(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = gometrics.NewGlobal(&gometrics.Config{}, &gometrics.BlackholeSink{}) })
}

// "promtool check metrics" has no complaints about a scrape, except about two of the
// eight fixed names. docs/metrics.md lists those two.
func TestPromtoolIsContent(t *testing.T) {
	clean(t, nil)
	tel := setUp(t, Config{})
	something(t, tel.Instruments())
	withLibraries(t, tel)
	labels := []gometrics.Label{{Name: "rpcType", Value: "AppendEntries"}, {Name: "peer_id", Value: "b"}}
	for _, key := range [][]string{
		{"raft", "apply"}, {"raft", "replication", "appendEntries", "logs", "6f1c"}, {"raft", "transition", "heartbeat_timeout"},
		{"serf", "coordinate", "zero-rtt"}, {"serf", "query_acks"}, {"serf", "events", "wörk total"}, {"memberlist", "tcp", "sent"},
	} {
		gometrics.IncrCounter(key, 1)
		gometrics.IncrCounterWithLabels(append(key, "labelled"), 1, labels)
	}
	for _, key := range [][]string{
		{"raft", "commitNumLogs"}, {"raft", "fsm", "lastRestoreDuration"}, {"raft", "leader", "oldestLogAge"}, {"memberlist", "health", "score"},
	} {
		gometrics.SetGauge(key, 1)
		gometrics.SetGaugeWithLabels(append(key, "labelled"), 1, labels)
	}
	for _, key := range [][]string{
		{"raft", "fsm", "applyBatchNum"}, {"raft", "net", "getRPCType"}, {"raft", "rpc", "appendEntries"}, {"serf", "coordinate", "adjustment-ms"},
		{"serf", "msgs", "received"}, {"serf", "queue", "Event"}, {"memberlist", "pushPullNode"},
	} {
		gometrics.AddSample(key, 1)
		gometrics.MeasureSinceWithLabels(append(key, "labelled"), time.Now(), labels)
	}
	armon.IncrCounter([]string{"raft", "boltdb", "txstats", "cursorCount"}, 1)
	armon.SetGauge([]string{"raft", "boltdb", "txstats", "pageCount"}, 1)
	armon.AddSample([]string{"raft", "boltdb", "logsPerBatch"}, 1)

	text := scrape(t, tel, "")
	for _, want := range []string{"lib_raft_replication_append_entries_logs_6f1c_total", "lib_raft_boltdb_txstats_page_number", "lib_serf_coordinate_adjustment_count"} {
		if !strings.Contains(text, "\n"+want+" 1\n") {
			t.Errorf("%s is not there", want)
		}
	}
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, p := range problems {
		names = append(names, p.Metric)
		t.Logf("%s: %s", p.Metric, p.Text)
	}
	if want := []string{activeCount, raftElections}; !slices.Equal(names, want) {
		t.Errorf("remarks on %v, want on %v", names, want)
	}
}
