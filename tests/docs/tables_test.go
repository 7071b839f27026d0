package docs

import (
	"cmp"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// rows returns the cells of all tables of a page, without the heads and the lines below
// them.
func rows(text string) [][]string {
	var all [][]string
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		isHead := i+1 < len(lines) && strings.HasPrefix(lines[i+1], "| ---")
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| ---") || isHead {
			continue
		}
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		for c := range cells {
			cells[c] = strings.TrimSpace(cells[c])
		}
		all = append(all, cells)
	}
	return all
}

var capital = regexp.MustCompile(`[A-Z]`)

// screaming writes the name of a code as gRPC does: InvalidArgument becomes
// INVALID_ARGUMENT.
func screaming(name string) string {
	return strings.ToUpper(strings.TrimPrefix(capital.ReplaceAllString(name, "_$0"), "_"))
}

// TestErrorsPageIsTheCode compares docs/errors.md with the one table of reasons. The errors of
// the SDKs are named after their reasons: STALE_TOKEN is ErrStaleToken in Go and
// StaleTokenError in Python.
func TestErrorsPageIsTheCode(t *testing.T) {
	sentinels, classes := read(t, "sdk/go/errors.go"), read(t, "sdk/python/src/raftlock/_errors.py")
	told := make(map[string][]string)
	for _, row := range rows(read(t, "docs/errors.md")) {
		if len(row) == 7 {
			for i := range row {
				row[i] = strings.Trim(row[i], "`")
			}
			told[row[0]] = row
		}
	}
	for why, refusal := range reasons.Table {
		name := reasons.Name(why)
		camel := ""
		for word := range strings.SplitSeq(name, "_") {
			camel += word[:1] + strings.ToLower(word[1:])
		}
		want := []string{screaming(refusal.Code.String()), strconv.Itoa(refusal.HTTP), "Err" + camel, camel + "Error"}
		if row := told[name]; len(row) == 0 || !slices.Equal(row[2:6], want) {
			t.Errorf("docs/errors.md says %v for %s, want %v", row, name, want)
		}
		delete(told, name)
		if !strings.Contains(sentinels, "Reason_REASON_"+name+":") || !strings.Contains(sentinels, "Err"+camel+" = ") {
			t.Errorf("sdk/go lacks Err%s for %s", camel, name)
		}
		if !strings.Contains(classes, "class "+camel+"Error(") || !strings.Contains(classes, `reason, text = "`+name+`"`) {
			t.Errorf("the Python SDK lacks %sError for %s", camel, name)
		}
	}
	if len(told) > 0 {
		t.Errorf("docs/errors.md has reasons that do not exist: %v", slices.Sorted(maps.Keys(told)))
	}
}

var flagName = regexp.MustCompile("(?:^|[\\s`(/])--([a-z][a-z-]+)")

// others are flags of programs that do not belong to RaftLock.
var others = []string{
	"unix-socket", "fail-with-body", "silent", "no-progress-meter", "data", "header", "max-time", // curl
	"detach", "env", "env-file", "input", "init", "volume", "volumes", "group-add", "format", "network", // docker
	"preload", "install-links", "allow-downgrades", // gunicorn, npm, apt
	"ignore-daemonsets", "delete-emptydir-data", // kubectl drain
	"max-surge", "max-unavailable", "no-index", "find-links", "save-dev", // gcloud, pip, npm
	"append", "groups", // usermod
	"initgroups", "group", "clear-groups", // gunicorn, setpriv
	"global",                                // git config
	"now", "since", "strict", "build", "rm", // systemctl, journalctl, mypy, docker
	"from-file", "for", "labels", "restart", "image", "image-pull-policy", "command", "dry-run", "local", "external-name", "cert", "key", // kubectl
	"set", "set-json", "create-namespace", "force-conflicts", "take-ownership", "server-side", "api-versions", // helm
	"disable-triggers", "routines", "init-command", "liquibase", "changeset", // pg_dump, mysqldump, mysql, Liquibase
	"queues", "graceful-signal", // Celery, huey
	"enable-feature",                // prometheus
	"without-lock", "without-guard", // examples
	"python", "grpc", // of protoc: --python_out
}

// helps returns all flags of the programs, read from their help.
func helps(t *testing.T) map[string]bool {
	t.Helper()
	known := make(map[string]bool)
	for _, name := range others {
		known[name] = true
	}
	var walk func(program string, verbs ...string)
	walk = func(program string, verbs ...string) {
		out, err := exec.Command(filepath.Join(bin, program), append(verbs, "--help")...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v --help: %v\n%s", program, verbs, err, out)
		}
		for _, m := range flagName.FindAllStringSubmatch(string(out), -1) {
			known[m[1]] = true
		}
		_, usage, _ := strings.Cut(string(out), "\nUsage:\n")
		for _, m := range listedCommand.FindAllStringSubmatch(helpExamples.ReplaceAllString(usage, ""), -1) {
			if verb := m[1]; verb != "help" && verb != "completion" {
				walk(program, append(slices.Clone(verbs), verb)...)
			}
		}
	}
	walk("raftlock-sidecar")
	walk("raftlock")
	return known
}

// After its examples, a help lists commands with their summaries, under one or more headings.
var (
	helpExamples  = regexp.MustCompile(`(?s)^.*\nExamples:\n.*?\n\n`)
	listedCommand = regexp.MustCompile(`(?m)^  ([a-z-]+) +[A-Z][a-z]`)
)

// If a page names a flag, one of the programs has it.
func TestFlagsExist(t *testing.T) {
	known := helps(t)
	if len(known) < 30 {
		t.Fatalf("only %d flags found", len(known))
	}
	for _, page := range append(pages(t), "ARCHITECTURE.md", "CONTRIBUTING.md", "MAINTAINING.md", "tests/README.md") {
		for i, line := range strings.Split(read(t, page), "\n") {
			for _, m := range flagName.FindAllStringSubmatch(line, -1) {
				if !known[m[1]] && !strings.Contains(line, "<!-- run by:") {
					t.Errorf("%s:%d names --%s, which no program has", page, i+1, m[1])
				}
			}
		}
	}
}

var target = regexp.MustCompile(`(?:^|[^\w-])make ([a-z][a-z-]+)`)

// If a page tells people to run a make target, the Makefile has it. "make run" starts
// the agent in the same way as these tests.
func TestMakeTargets(t *testing.T) {
	makefile := makefiles(t)
	for _, page := range append(pages(t), "CONTRIBUTING.md") {
		for _, b := range blocks(page, read(t, page)) {
			for _, m := range target.FindAllStringSubmatch(b.text, -1) {
				if !strings.Contains(makefile, "\n"+m[1]+":") {
					t.Errorf("%s: there is no make %s", b, m[1])
				}
			}
		}
	}
	dry := exec.Command("make", "--no-print-directory", "-n", "run")
	dry.Dir = root
	out, err := dry.CombinedOutput()
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(out)), "\n./bin/raftlock-sidecar --dev") {
		t.Errorf("make run: %v\n%s", err, out)
	}
}

func TestScreaming(t *testing.T) {
	for from, want := range map[string]string{"InvalidArgument": "INVALID_ARGUMENT", "Unavailable": "UNAVAILABLE"} {
		if got := screaming(from); got != want {
			t.Errorf("screaming(%q) = %q", from, got)
		}
	}
}

var marked = regexp.MustCompile("`([^`]+)`")

var (
	// messageLine matches the lines of docs/operate.md that quote messages.
	messageLine = regexp.MustCompile("(?m)^(### |Also: |Messages: ).*|^\\| `[^|]*[^:]` \\|")
	searchOfLog = regexp.MustCompile(`journalctl .*grep (?:-E )?'([^']+)'`)
)

// The pages tell operators to look for certain lines in the log. The agent's code must contain them.
func TestLinesOfTheLogExist(t *testing.T) {
	quoting := messageLine.FindAllString(read(t, "docs/operate.md"), -1)
	var lines []string
	for _, m := range marked.FindAllStringSubmatch(strings.Join(quoting, "\n"), -1) {
		if strings.Contains(m[1], " ") && !strings.HasPrefix(m[1], "raftlock ") { // not a single word or a command
			lines = append(lines, m[1])
		}
	}
	for _, m := range searchOfLog.FindAllStringSubmatch(read(t, "docs/alerts.md")+read(t, "docs/incident.md")+read(t, "docs/repair.md"), -1) {
		lines = append(lines, strings.Split(m[1], "|")...)
	}
	sources := sources(t)
	for _, line := range lines {
		if !strings.Contains(sources, line) {
			t.Errorf("a page tells of %q, which no code says", line)
		}
	}
	if len(lines) < 40 {
		t.Errorf("only %d lines found", len(lines))
	}
}

// sources returns the text of all production Go files of the agent.
func sources(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range []string{"agent", "internal/finding", "consensus", "gossip", "uds", "internal/telemetry", "cmd/internal/sidecar"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, entry os.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				text, _ := os.ReadFile(path) // another test may have removed the file
				all.Write(text)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}

// docs/metrics.md has the same rows as the table of metrics in package telemetry.
func TestMetricsPageIsTheTable(t *testing.T) {
	told := make(map[string]string)
	page := read(t, "docs/metrics.md")
	for line := range strings.SplitSeq(page, "\n") {
		if name, _, ok := strings.Cut(strings.TrimPrefix(line, "| `"), "`"); ok && strings.HasPrefix(line, "| `") {
			told[name] = line
		}
	}
	for _, m := range telemetry.Table() {
		if got, want := told[m.Name], metricRow(m); got != want {
			t.Errorf("docs/metrics.md has\n%s\nand the table\n%s", got, want)
		}
		delete(told, m.Name)
	}
	if len(told) > 0 {
		t.Errorf("docs/metrics.md has what is not measured: %v", slices.Sorted(maps.Keys(told)))
	}
}

func metricRow(m telemetry.Metric) string {
	var labels []string
	for _, l := range m.Labels {
		text := "`" + l.Name + "`"
		if len(l.Values) > 0 {
			text += ": `" + strings.Join(l.Values, "`, `") + "`"
		}
		labels = append(labels, text)
	}
	kind := string(m.Kind)
	if m.Unit != "" {
		kind += ", " + m.Unit
	}
	return "| `" + m.Name + "` | " + kind + " | " + cmp.Or(strings.Join(labels, "; "), "-") + " | " + m.Help + " |"
}

var metricName = regexp.MustCompile(`\b(?:lock|raft|raftlock)_[a-z_]+\b`)

// If a page names a metric, the agent has it.
func TestMetricsExist(t *testing.T) {
	known := make(map[string]bool)
	for _, m := range telemetry.Table() {
		known[m.Name] = true
		known[m.Name+"_bucket"] = m.Kind == telemetry.Histogram
	}
	notMetrics := []string{"lock_all", "raftlock_agent", "raftlock_tokens", "raftlock_fence", "raftlock_required", "lock_timeout", "lock_wait_timeout", "raft_server"} // names in Python and SQL, and the code of a finding
	for _, page := range pages(t) {
		for _, name := range metricName.FindAllString(read(t, page), -1) {
			if !known[name] && !slices.Contains(notMetrics, name) {
				t.Errorf("%s names %s, which is not measured", page, name)
			}
		}
	}
}

// docs/tracing.md has every span and every attribute that agents make.
func TestTracingPageIsTheCode(t *testing.T) {
	page, names := read(t, "docs/tracing.md"), read(t, "internal/telemetry/tracing/names.go")
	wanted := make(map[string]bool)
	_, spans, _ := strings.Cut(names, "// Names of spans.")
	spans, _, _ = strings.Cut(spans, "// Keys of attributes")
	for _, m := range regexp.MustCompile(`(?m)^\t\w+\s+= "([\w.]+)"`).FindAllStringSubmatch(spans, -1) {
		wanted[m[1]] = true
	}
	keys := make(map[string]string)
	for _, m := range regexp.MustCompile(`Span(\w+)\s+= SpanPrefix \+ "?(\w+)"?`).FindAllStringSubmatch(read(t, "internal/telemetry/key/key.go"), -1) {
		keys[m[1]] = "raftlock." + strings.ToLower(m[2])
	}
	keys["Prefix"] = "raftlock."
	for _, m := range regexp.MustCompile(`attribute\.Key\(key\.Span(\w+)(?: \+ "([\w.]+)")?\)`).FindAllStringSubmatch(names, -1) {
		wanted[keys[m[1]]+m[2]] = true
	}
	if len(wanted) < 20 {
		t.Fatalf("only %d names found: %v", len(wanted), wanted)
	}
	for name := range wanted {
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("docs/tracing.md lacks %s", name)
		}
	}
	for _, m := range regexp.MustCompile("`(raftlock\\.[\\w.]+)`").FindAllStringSubmatch(page, -1) {
		if sdk := read(t, "sdk/go/trace.go"); !wanted[m[1]] && !strings.Contains(sdk, `"`+m[1]+`"`) {
			t.Errorf("docs/tracing.md has %s, which the code has not", m[1])
		}
	}
}
