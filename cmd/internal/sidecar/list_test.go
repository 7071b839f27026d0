//go:build linux || darwin

package sidecar

import (
	"strings"
	"testing"
)

func TestMetricsLocksInEveryForm(t *testing.T) {
	const want = "metrics-locks: [a=jobs/*, b=night run]"
	for _, file := range []string{
		"metrics-locks:\n  a: jobs/*\n  b: night run\n",
		"metrics-locks:\n  - a=jobs/*\n  - b = night run\n",
		"metrics-locks: a=jobs/*, b='night run',\n",
		"metrics-locks: |\n  a=jobs/*\n  b=night run\n",
		want,
	} {
		if _, out, errs := try(nil, written(t, file), "config", "show"); !strings.Contains(out, want) {
			t.Errorf("%q: got %s%s", file, out, errs)
		}
	}
	if _, out, _ := try(map[string]string{"RAFTLOCK_METRICS_LOCKS": "a=jobs/*,b=night run"}, "", "config", "show"); !strings.Contains(out, want) {
		t.Errorf("variable: got %s", out)
	}
	if _, out, _ := try(nil, written(t, "metrics-locks: {c: d}"), "config", "show", "--metrics-locks", "a=jobs/*", "--metrics-locks", "b=night run"); !strings.Contains(out, want) {
		t.Errorf("flags: got %s", out)
	}
}

func TestALabelKeepsItsSpelling(t *testing.T) {
	got := values(t, nil, "--config", written(t, "Metrics_Locks: {Night_Run: x}\nZONE: a\n"))
	if got["metrics-locks"] != "[Night_Run=x]" || got["zone"] != "a" {
		t.Errorf("got %q", got)
	}
}

func TestMetricsLocksMistakes(t *testing.T) {
	for value, want := range map[string]string{
		"[jobs/*]":                       "give a label and a pattern",
		"{my job: x}":                    "a label has 1 to 63",
		"=x":                             "a label has 1 to 63",
		"{a=b: c}":                       "write one name and one text",
		"a=":                             "pattern: must be given",
		"{a: }":                          "the value is missing",
		"{a: [x, y]}":                    "expected one value",
		`{a: "x\ty"}`:                    "pattern: must not contain control characters",
		"a=" + strings.Repeat("x", 2000): "pattern: must be at most",
		"a=x,a=y":                        "given twice",
		strings.Repeat("a=x,", 33):       "has 33 patterns, but at most 32",
	} {
		for _, role := range []string{"auto", "tenant"} {
			path := written(t, "metrics-locks: "+value+"\n")
			if code, _, errs := try(nil, path, "config", "check", "--role", role); code != 64 || !strings.Contains(errs, want) || !strings.Contains(errs, path+":1") {
				t.Errorf("%.40s: status %d, %s", value, code, errs)
			}
		}
	}
	if code, _, errs := try(nil, "", "config", "check", "--expect", "1", "--metrics-locks", "a=^jobs/.*"); code != 0 || !strings.Contains(errs, "is taken literally") {
		t.Errorf("a regular expression: status %d, %s", code, errs)
	}
}
