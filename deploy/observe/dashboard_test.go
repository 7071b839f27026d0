package observe

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

type panel struct {
	Title, Type string
	Targets     []struct {
		Expr    string
		Instant bool
	}
}

func panels(t *testing.T) []panel {
	t.Helper()
	var board struct{ Panels []panel }
	if err := json.Unmarshal(read(t, "dashboard.json"), &board); err != nil {
		t.Fatal(err)
	}
	return board.Panels
}

// A stat with a range query would show its last value long after the agents have died.
func TestStatsShowThePresent(t *testing.T) {
	for _, p := range panels(t) {
		if p.Type == "stat" && !p.Targets[0].Instant {
			t.Errorf("%s has a range query", p.Title)
		}
	}
}

// variables fills in a query as Grafana would.
var variables = strings.NewReplacer("$job", "a", "$__rate_interval_ms", "100000", "$__rate_interval", "100s")

// promtool runs every query of the dashboard on made-up metrics.
func TestDashboardQueries(t *testing.T) {
	needs.Programs(t, "promtool")
	type target struct {
		title string
		index int
	}
	queries, tested := map[target]string{}, map[target]bool{}
	for _, p := range panels(t) {
		for i, q := range p.Targets {
			queries[target{p.Title, i}] = variables.Replace(q.Expr)
		}
	}
	query := func(title string, index int) string {
		tested[target{title, index}] = true
		// promtool compares exactly, so round away the errors of floating point.
		return fmt.Sprintf("%q", "round(("+queries[target{title, index}]+") * 1e6) / 1e6")
	}
	cases := template.Must(template.New("").Funcs(template.FuncMap{"query": query}).Parse(string(read(t, "dashboard_test.yaml.tmpl"))))
	var text strings.Builder
	if err := cases.Execute(&text, nil); err != nil {
		t.Fatal(err)
	}
	for q := range queries {
		if !tested[q] {
			t.Errorf("query %d of %q has no test", q.index, q.title)
		}
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
