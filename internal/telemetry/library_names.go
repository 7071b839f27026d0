package telemetry

import (
	"regexp"
	"slices"
	"strings"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// librariesPrefix keeps the names of the libraries' metrics from colliding with
// RaftLock's own.
const librariesPrefix = "lib"

// libraryName returns the name under which a library's metric is served. It follows
// Prometheus' conventions: raft's counter "appendEntries" becomes
// lib_raft_append_entries_total. "promtool check metrics" would complain about each of
// the original names.
func libraryName(kind libraryKind, key []string) string {
	w := append([]string{librariesPrefix}, words(key)...)
	switch last := len(w) - 1; {
	case kind == libraryCounter:
		w = append(w, "total")
	case kind == libraryGauge && w[last] == "count": // Prometheus reserves this ending for histograms and summaries
		w[last] = "number"
	}
	return strings.Join(w, "_")
}

var (
	innerCapital = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	notInNames   = regexp.MustCompile(`[^a-z0-9]+`)
)

// words returns the words of a metric's name in lower case. The unit "ms" is left out,
// because the conventions do not allow abbreviated units.
func words(key []string) []string {
	text := strings.ToLower(innerCapital.ReplaceAllString(strings.Join(key, "_"), "${1}_$2"))
	all := strings.Split(strings.Trim(notInNames.ReplaceAllString(text, "_"), "_"), "_")
	return slices.DeleteFunc(all, func(w string) bool { return w == "ms" })
}

func libraryLabels(labels []gometrics.Label) prometheus.Labels {
	out := make(prometheus.Labels, len(labels))
	for _, l := range labels {
		out[strings.Join(words([]string{l.Name}), "_")] = l.Value
	}
	return out
}
