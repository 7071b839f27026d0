package processes

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// alertTime is how long a test waits for an alert to fire or to end.
const alertTime = time.Minute

// A prometheus is a real Prometheus that scrapes agents, and evaluates the rules that we ship.
type prometheus struct {
	t       *testing.T
	address string
}

var ruleDuration = regexp.MustCompile(`(for: |\[)(\d+[smh])\b`)

// startPrometheus starts a Prometheus whose rules run faster by a factor. All agents are in one job,
// and the label instance has their names.
//
// A scrape times out after its interval of a second, which is too short beside the other slow packages. So add
// a test that calls this to the group "idle".
func startPrometheus(t *testing.T, faster time.Duration, agents ...*agent) *prometheus {
	t.Helper()
	needs.Programs(t, "prometheus")
	path, err := exec.LookPath("prometheus")
	must(t, err)
	shipped, err := os.ReadFile(filepath.Join(root, "deploy/observe/alerts.yaml"))
	must(t, err)
	rules := ruleDuration.ReplaceAllStringFunc(string(shipped), func(text string) string {
		parts := ruleDuration.FindStringSubmatch(text)
		d, err := time.ParseDuration(parts[2])
		must(t, err)
		return fmt.Sprintf("%s%dms", parts[1], (d / faster).Milliseconds())
	})
	settings := "global: {scrape_interval: 1s, evaluation_interval: 500ms}\nrule_files: [alerts.yaml]\n" +
		"scrape_configs:\n- job_name: raftlock\n  static_configs:\n"
	for _, a := range agents {
		settings += fmt.Sprintf("  - {targets: [%q], labels: {instance: %s}}\n", a.overTCP(t), a.Name)
	}
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), []byte(rules), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yaml"), []byte(settings), 0o600))
	p := &prometheus{t: t, address: fmt.Sprintf("127.%d.0.1:9090", clusters.Add(1))}
	server := devagent.Run(t, exec.Command(path,
		"--config.file", filepath.Join(dir, "prometheus.yaml"), "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", p.address,
	))
	t.Cleanup(func() {
		if server.EndedByItself() {
			t.Error("Prometheus has ended by itself")
		}
	})
	until(t, alertTime, "Prometheus scrapes all agents", func() error {
		up, err := p.query("raftlock_serving")
		if err == nil && len(up) != len(agents) {
			err = fmt.Errorf("it has %d of %d", len(up), len(agents))
		}
		return err
	})
	return p
}

// overTCP returns an address in the run's own network namespace that leads to the agent's socket. So
// a fault in the agents' network does not keep Prometheus from scraping them.
func (a *agent) overTCP(t testing.TB) string {
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = "http", "localhost", "localhost"
		},
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", a.Socket)
		}},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// query returns the series that an expression finds. Each is described by the values of some
// labels, as in "RaftLockAgentHasProblem agent2 disk".
func (p *prometheus) query(expr string) (found []string, err error) {
	pass(200 * time.Millisecond) // nothing changes faster, and callers ask in a loop
	answer, err := (&http.Client{Timeout: alertTime}).PostForm("http://"+p.address+"/api/v1/query", map[string][]string{"query": {expr}})
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	var body struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(answer.Body).Decode(&body); err != nil || answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s, %w", expr, answer.Status, err)
	}
	for _, r := range body.Data.Result {
		m := r.Metric
		found = append(found, strings.Join(strings.Fields(m["alertname"]+" "+m["instance"]+" "+m["voter"]+" "+m["problem"]), " "))
	}
	return found, nil
}

// fires waits until all these alerts fire at once.
func (p *prometheus) fires(alerts ...string) {
	p.t.Helper()
	until(p.t, alertTime, "alerts fire", func() error { return p.firesNow(alerts...) })
}

func (p *prometheus) firesNow(alerts ...string) error {
	firing, err := p.query(`ALERTS{alertstate="firing"}`)
	if err == nil && slices.ContainsFunc(alerts, func(alert string) bool { return !slices.Contains(firing, alert) }) {
		err = fmt.Errorf("want %q, but these fire: %q", alerts, firing)
	}
	return err
}

// calm waits until no alert fires or is about to, except for those that look back in time.
func (p *prometheus) calm() {
	p.t.Helper()
	until(p.t, alertTime, "all alerts end", func() error {
		left, err := p.query(`ALERTS{alertname!~"RaftLock(ManyElections|AcquiresFail|SlowCommits)"}`)
		if err == nil && len(left) > 0 {
			err = fmt.Errorf("these do not: %q", left)
		}
		return err
	})
}
