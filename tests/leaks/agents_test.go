package leaks

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// fixedGC makes an agent collect garbage when its heap has doubled. So its live heap is half of the
// goal that its metrics show.
const fixedGC = "GOGC=100"

// measureAgents adds up what the voters use. The sum does not depend on which of them leads.
func measureAgents(t *testing.T, voters []*devagent.Member) usage {
	u := usage{}
	for _, voter := range voters {
		m := scrapeAfterGC(t, voter)
		u["heap"] += m.value(t, "go_memstats_next_gc_bytes") / 2
		u["goroutines"] += m.value(t, "go_goroutines")
		u["threads"] += m.value(t, "go_threads")
		u["descriptors"] += m.value(t, "process_open_fds")
		u["sessions"] += m.value(t, "raftlock_sessions")
		u["state"] += m.value(t, "raftlock_state_bytes")
	}
	return u
}

// scrapeAfterGC returns an agent's metrics after two collections, which also empty its buffer pools.
// An agent cannot be told to collect garbage, but each scrape leaves some.
func scrapeAfterGC(t *testing.T, agent *devagent.Member) metrics {
	const collections = "go_gc_duration_seconds_count"
	web := &http.Client{Timeout: patience, Transport: &http.Transport{
		DisableCompression: true,
		DialContext:        func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", agent.Socket) },
	}}
	defer web.CloseIdleConnections()
	m := scrape(t, web)
	for goal := m.value(t, collections) + 2; m.value(t, collections) < goal; {
		m = scrape(t, web)
	}
	return m
}

// metrics is a page in the text format of Prometheus.
type metrics string

func scrape(t *testing.T, web *http.Client) metrics {
	response, err := web.Get("http://localhost/metrics")
	must(t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	must(t, err)
	return metrics(page)
}

func (m metrics) value(t *testing.T, name string) int {
	_, rest, _ := strings.Cut(string(m), "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		t.Fatalf("read the metric %s: %v", name, err)
	}
	return int(value)
}
