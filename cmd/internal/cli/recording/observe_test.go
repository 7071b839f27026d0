//go:build linux

package recording

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/cli"
	"github.com/raftlock/raftlock/internal/briefstatus"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/sim"
	"github.com/raftlock/raftlock/uds/httpapi"
)

const version = "1.0"

// observation is what an agent has said.
type observation struct {
	faults      []fault
	full, brief *api.StatusResponse
	monitoring  string // the probes and the gauges
}

var gauges = regexp.MustCompile(`(?m)^raftlock_(problem|serving)\b.*$`)

// observe gives a member's host the faults, and asks its agent.
func (w *world) observe(m *sim.Member, faults []fault) observation {
	h := w.host(m.Host.Name)
	h.set(faults)
	sent, _ := metadata.FromOutgoingContext(briefstatus.Ask(context.Background()))
	full, err := w.service(m).Status(context.Background(), &api.StatusRequest{})
	must(w.t, err)
	brief, err := w.service(m).Status(metadata.NewIncomingContext(context.Background(), sent), &api.StatusRequest{})
	must(w.t, err)

	cfg := httpapi.Config{Metrics: h.telemetry.Handler()}
	if s := m.Sidecar(); s != nil {
		cfg.OwnStatus, cfg.Started = s.OwnStatus, s.Started
	} else {
		cfg.OwnStatus, cfg.Started = m.Agent().OwnStatus, m.Agent().Started
	}
	get := func(path string) *httptest.ResponseRecorder {
		answer := httptest.NewRecorder()
		httpapi.Monitoring(cfg).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
		return answer
	}
	var b strings.Builder
	for _, path := range []string{"/healthz", "/readyz", "/startupz"} {
		answer := get(path)
		fmt.Fprintf(&b, "%s: %d %s\n", path, answer.Code, strings.TrimSpace(answer.Body.String()))
	}
	fmt.Fprintf(&b, "gauges: %s\n", strings.Join(gauges.FindAllString(get("/metrics").Body.String(), -1), ", "))
	return observation{faults, full, brief, b.String()}
}

// render passes the statuses through the CLI, and returns all results as text. The CLI needs a real socket, and so
// cannot run on virtual time.
func (o observation) render(t *testing.T) string {
	dir := fakeagent.SocketDir(t)
	a, err := fakeagent.Listen(filepath.Join(dir, "socket"))
	must(t, err)
	defer a.Close()

	var b strings.Builder
	fmt.Fprintf(&b, "=== with the faults %q\n", o.faults)
	a.SetStatus(o.full)
	text, healthy := status(t, dir)
	_, serving := status(t, dir, "--want", "serving")
	_, alive := status(t, dir, "--want", "alive")
	asJSON, _ := status(t, dir, "--json")
	fmt.Fprintf(&b, "%s\nexit status: healthy %d, serving %d, alive %d\nJSON: %s\n", text, healthy, serving, alive, compact(t, asJSON))
	a.SetStatus(o.brief)
	text, serving = status(t, dir, "--brief", "--want", "serving")
	fmt.Fprintf(&b, "brief: %q, exit status %d, doing %q, warnings %q\n", text, serving, o.brief.Doing, o.brief.Warnings)
	return withoutChance(b.String() + o.monitoring + "\n")
}

// status runs raftlock status in this process, with the socket in dir.
func status(t *testing.T, dir string, args ...string) (output string, exitStatus int) {
	out, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	defer out.Close()
	defer func(args []string, stdout *os.File, cpus int) {
		os.Args, os.Stdout = args, stdout
		runtime.GOMAXPROCS(cpus)
	}(os.Args, os.Stdout, runtime.GOMAXPROCS(0))
	os.Args, os.Stdout = append([]string{"raftlock", "status", "--socket", filepath.Join(dir, "socket")}, args...), out
	exitStatus = cli.Main()
	text, err := os.ReadFile(out.Name())
	must(t, err)
	return string(text), exitStatus
}

func compact(t *testing.T, text string) string {
	var b bytes.Buffer
	must(t, json.Compact(&b, []byte(text)))
	return b.String()
}

// byChance has what differs from run to run, each with its replacement.
var byChance = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\b[0-9a-f]{16,}(-\d+-[0-9a-f]+)?\b`), "ID"},
	{regexp.MustCompile(`([ (])[0-9a-f]{8}\b`), "${1}ID"},
	{regexp.MustCompile(`(term |"(term|state_bytes|state_max_bytes|memory_bytes)":)\d+`), "${1}N"},
	{regexp.MustCompile(`\b(\d+[hms])+\b`), "TIME"},
	{regexp.MustCompile(`(a write takes )\d+ms`), "${1}TIME"},
	{regexp.MustCompile(` +ID\b`), " ID"},
	{regexp.MustCompile(`\bID +`), "ID "},
}

func withoutChance(text string) string {
	for _, c := range byChance {
		text = c.pattern.ReplaceAllString(text, c.with)
	}
	return text
}
