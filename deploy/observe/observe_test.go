package observe

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/otlptranslator"
	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

type rule struct {
	Alert, Expr string
	Annotations map[string]string
}

func rules(t *testing.T) []rule {
	t.Helper()
	var file struct {
		Groups []struct{ Rules []rule }
	}
	if err := yaml.Unmarshal(read(t, "alerts.yaml"), &file); err != nil {
		t.Fatal(err)
	}
	return file.Groups[0].Rules
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// expressions returns those of the alerts and of the dashboard, by the name of their alert or
// panel.
func expressions(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, r := range rules(t) {
		out[r.Alert] = r.Expr
	}
	for _, p := range panels(t) {
		for _, target := range p.Targets {
			out[p.Title] += target.Expr + "\n"
		}
	}
	return out
}

var (
	metricName = regexp.MustCompile(`\b(?:lock|raft|raftlock)_[a-z_]+`)
	labelValue = regexp.MustCompile(`(\w+)="(\w+)"`)
)

// An expression with a metric or a label that does not exist finds nothing, and no program
// says so.
func TestMetricsExist(t *testing.T) {
	metrics, values := map[string]bool{}, map[string][]string{}
	for _, m := range telemetry.Table() {
		metrics[m.Name] = true
		if m.Kind == telemetry.Histogram {
			metrics[m.Name+"_bucket"] = true
		}
		for _, l := range m.Labels {
			values[l.Name] = append(values[l.Name], l.Values...)
		}
	}
	all := expressions(t)
	if len(all) < 20 {
		t.Fatalf("only %d expressions", len(all))
	}
	for where, expr := range all {
		for _, name := range metricName.FindAllString(expr, -1) {
			if !metrics[name] {
				t.Errorf("%s: there is no metric %s", where, name)
			}
		}
		for _, label := range labelValue.FindAllStringSubmatch(expr, -1) {
			if !slices.Contains(values[label[1]], label[2]) {
				t.Errorf("%s: no metric has %s", where, label[0])
			}
		}
	}
}

// Agents can also push their metrics. Prometheus then makes names from what OTLP says, and these
// have to be the same.
func TestNamesOverOTLP(t *testing.T) {
	kinds := map[telemetry.Kind]otlptranslator.MetricType{
		telemetry.Counter: otlptranslator.MetricTypeMonotonicCounter, telemetry.Gauge: otlptranslator.MetricTypeGauge, telemetry.Histogram: otlptranslator.MetricTypeHistogram,
	}
	namer := otlptranslator.NewMetricNamer("", otlptranslator.UnderscoreEscapingWithSuffixes)
	for _, m := range telemetry.Table() {
		if got, err := namer.Build(otlptranslator.Metric{Name: m.Name, Unit: m.Unit, Type: kinds[m.Kind]}); got != m.Name {
			t.Errorf("%s becomes %q, %v", m.Name, got, err)
		}
	}
}

// Each alert says what is wrong and what to do, and links to its own section of the manual.
// The page describes no other alerts.
func TestAlertsSayWhatToDo(t *testing.T) {
	const page = "docs/alerts.md"
	sections := map[string]string{}
	for _, section := range strings.Split(string(read(t, "../../"+page)), "\n## ")[1:] {
		name, text, _ := strings.Cut(section, "\n")
		sections[name] = text
	}
	for _, r := range rules(t) {
		for _, part := range []string{"summary", "description", "action"} {
			if r.Annotations[part] == "" {
				t.Errorf("%s has no %s", r.Alert, part)
			}
		}
		if got, want := r.Annotations["runbook"], page+"#"+strings.ToLower(r.Alert); got != want {
			t.Errorf("%s links to %q, want %q", r.Alert, got, want)
		}
		if sections[r.Alert] == "" {
			t.Errorf("%s has no section %s", page, r.Alert)
		}
		delete(sections, r.Alert)
	}
	for name := range sections {
		t.Errorf("%s has a section %s, which is no alert", page, name)
	}
}

// Prometheus' own tool runs the alerts on made-up metrics.
func TestAlertsFire(t *testing.T) {
	for _, r := range rules(t) {
		if !strings.Contains(string(read(t, "alerts_test.yaml")), `alertname="`+r.Alert+`"`) {
			t.Errorf("alerts_test.yaml does not let %s fire", r.Alert)
		}
	}
	needs.Programs(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "alerts.yaml"}, {"test", "rules", "alerts_test.yaml"}, {"check", "config", "--syntax-only", "prometheus.yaml"}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}

// The examples work when a user removes the comment signs before them.
func TestExamplesFire(t *testing.T) {
	const first = "      # - alert:"
	rest, examples, found := strings.Cut(string(read(t, "alerts.yaml")), first)
	if !found {
		t.Fatal("alerts.yaml has no examples")
	}
	examples = regexp.MustCompile(`(?m)^( +)# ?`).ReplaceAllString(first+examples, "$1")
	for _, name := range metricName.FindAllString(examples, -1) {
		if !slices.ContainsFunc(telemetry.Table(), func(m telemetry.Metric) bool { return m.Name == name }) {
			t.Errorf("there is no metric %s", name)
		}
	}
	needs.Programs(t, "promtool")
	dir := t.TempDir()
	for name, text := range map[string]string{"examples.yaml": rest + examples, "test.yaml": string(read(t, "examples_test.yaml"))} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("promtool", "test", "rules", filepath.Join(dir, "test.yaml")).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
