package main

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// rules are the rules of the module that the runner changes here, each with the test that
// guards it.
var rules = map[string]string{
	"noticed":   "^TestNotices$",
	"panicked":  "^TestPanics$",
	"hung":      "^TestHangs$",
	"unguarded": "^TestNotices$",
	"broken":    "^TestAlwaysFails$",
	"nameless":  "^TestNone$",
}

const guardTest = `package guard

import (
	"os"
	"testing"
	"time"
)

func TestNotices(t *testing.T) {
	t.Run("case", func(t *testing.T) {
		if !rule("noticed") {
			t.Error("noticed")
		}
	})
}

func TestPanics(t *testing.T) {
	if !rule("panicked") {
		panic("noticed")
	}
}

func TestHangs(t *testing.T) {
	if !rule("hung") {
		time.Sleep(time.Hour)
	}
}

func TestSeed(t *testing.T) {
	if !rule("noticed") && os.Getenv("RAFTLOCK_SEED") == "3" {
		t.Error("at 1s, seed 3: checker guard: noticed")
	}
}

func TestAlwaysFails(t *testing.T) { t.Error("at all times") }
`

// newRunner returns a runner for a module of its own, and the mutants with these names.
func newRunner(t *testing.T, test string, names ...string) (*runner, []mutant.Mutant, *strings.Builder) {
	t.Helper()
	needs.Long(t)           // with other flags, Go compiles its standard library again
	t.Setenv("GOFLAGS", "") // the flags of this repository's module do not apply to the module under test
	dir := t.TempDir()
	write(t, filepath.Join(dir, "go.mod"), "module example.test/guard\n\ngo 1.27\n")
	write(t, filepath.Join(dir, "guard_test.go"), test)
	source := "package guard\n\nfunc rule(name string) bool {\n"
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		source += "\t// " + name + "\n"
		write(t, filepath.Join(dir, "testdata", "mutants", name+".diff"), "A rule.\ntest: "+rules[name]+
			"\n\nguard.go\n \t// "+name+"\n+\tif name == \""+name+"\" && ruleOff(\""+name+"\") {\n+\t\treturn false\n+\t}\n")
	}
	write(t, filepath.Join(dir, "guard.go"), source+"\treturn true\n}\n")

	var out strings.Builder
	r := &runner{dir: dir, timeout: 2 * time.Second, jobs: 2, out: &out}
	if err := r.load(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r, slices.DeleteFunc(slices.Clone(r.mutants), func(m mutant.Mutant) bool { return !slices.Contains(names, m.Name) }), &out
}

func TestRunner(t *testing.T) {
	for _, c := range []struct {
		name, rule string
		caught     bool
		prints     string
	}{
		{"a failure in a subtest", "noticed", true, "by TestNotices/case"},
		{"a panic", "panicked", true, "by TestPanics"},
		{"a test that hangs", "hung", true, "(hung)"},
		{"a test that passes all the same", "unguarded", false, "survived: unguarded"},
		{"a test that never passes", "broken", false, "BROKEN"},
		{"no such test", "nameless", false, "no test matches"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, mutants, out := newRunner(t, guardTest, c.rule)
			caught, err := r.run(t.Context(), mutants)
			if err != nil || caught != c.caught || !strings.Contains(out.String(), c.prints) {
				t.Errorf("caught %v, %v, want %v and %q in:\n%s", caught, err, c.caught, c.prints, out.String())
			}
		})
	}
}

// The test notices the missing rule only at its second run.
func TestOnlyAMutantWithAReasonIsTriedAgain(t *testing.T) {
	const lucky = `package guard

import (
	"os"
	"testing"
)

func TestNotices(t *testing.T) {
	if !rule("noticed") && os.Mkdir("ran", 0o700) != nil {
		t.Error("noticed")
	}
}
`
	for retry, want := range map[string]bool{"": false, "it is a matter of luck": true} {
		r, mutants, out := newRunner(t, lucky, "noticed")
		mutants[0].Retry = retry
		if caught, err := r.run(t.Context(), mutants); err != nil || caught != want {
			t.Errorf("with the reason %q: caught %v, %v\n%s", retry, caught, err, out)
		}
	}
}

func TestSeek(t *testing.T) {
	r, mutants, out := newRunner(t, guardTest, "noticed", "unguarded")
	all, err := r.seek(t.Context(), mutants, story{".", "^TestSeed$"}, 4)
	if err != nil || all {
		t.Errorf("all caught: %v, %v", all, err)
	}
	for _, want := range []string{"noticed   seed 3: checker guard: noticed", "unguarded in 4 seeds", "2 mutants, 1 caught"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, out.String())
		}
	}
	if _, err := r.seek(t.Context(), nil, story{".", "^TestAlwaysFails$"}, 1); err == nil {
		t.Error("hunts with a test that always fails")
	}
}

// go names the test binaries of both packages "same.test".
func TestPackagesWithTheSameName(t *testing.T) {
	r, mutants, out := newRunner(t, guardTest, "noticed")
	for _, folder := range []string{"one/same", "two/same"} {
		write(t, filepath.Join(r.root, folder, "x_test.go"), "package same\n\nimport \"testing\"\n\nfunc TestOf"+folder[:3]+"(*testing.T) {}\n")
		mutants = append(mutants, mutant.Mutant{Name: folder, Package: folder, Test: "^TestOf" + folder[:3] + "$"})
	}
	_, err := r.run(t.Context(), mutants)
	if err != nil || !strings.Contains(out.String(), "3 mutants, 1 caught") || strings.Contains(out.String(), "no test matches") {
		t.Errorf("%v, want that every test is found:\n%s", err, out.String())
	}
}

func TestRunnerTellsWhatDoesNotCompile(t *testing.T) {
	r, mutants, _ := newRunner(t, "package guard\n\nvar x int = \"\"\n", "noticed")
	if _, err := r.run(t.Context(), mutants); err == nil {
		t.Error("no error")
	}
}

func TestJudge(t *testing.T) {
	exit := &exec.ExitError{}
	for _, c := range []struct {
		name         string
		err, timeout error
		output       string
		want         verdict
	}{
		{"passes", nil, nil, "=== RUN   TestA\n--- PASS: TestA\n", passed},
		{"fails", exit, nil, "=== RUN   TestA\n--- FAIL: TestA\n", failed},
		{"its own bound", exit, nil, "=== RUN   TestA\npanic: test timed out after 1s\n", hung},
		{"killed", exit, os.ErrDeadlineExceeded, "=== RUN   TestA\n", hung},
		{"nothing matches", nil, nil, "testing: warning: no tests to run\nPASS\n", noTest},
		{"dies before any test", exit, nil, "panic: init\n", notRun},
		{"cannot be started", errors.New("no such file"), nil, "", notRun},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := judge(c.err, c.timeout, c.output); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestFirstFailure(t *testing.T) {
	for _, c := range []struct{ name, output, want string }{
		{"none", "--- PASS: TestA (0.00s)\n", ""},
		{"flat", "--- FAIL: TestA (0.00s)\n    a_test.go:1: no\n--- FAIL: TestB (0.00s)\n", "TestA"},
		{"nested", "--- FAIL: TestA (0.00s)\n    --- PASS: TestA/a (0.00s)\n    --- FAIL: TestA/b (0.00s)\n        --- FAIL: TestA/b/c (0.00s)\n    --- FAIL: TestA/d (0.00s)\n", "TestA/b/c"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := firstFailure(c.output); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
