package sidecar

import (
	"strings"
	"testing"
)

// If a user mistypes a command, the error suggests the right one.
func TestHints(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"start"}, "The agent starts without a command"},
		{[]string{"status"}, "locks and status are commands of raftlock"},
		{[]string{"confg"}, "did you mean config?"},
		{[]string{"config", "chekc"}, "did you mean check?"},
		{[]string{"versoin"}, "did you mean version?"},
		{[]string{"—dev"}, "give settings as --flag=value"},
		{[]string{"sidecar.yaml"}, "--config FILE"},
		{[]string{"config", "check", "sidecar.yaml"}, "--config FILE"},
		{[]string{"--insecure-plaintext", "true"}, "--flag=value"},
		{[]string{"--datadir", "/x"}, "did you mean --data-dir?"},
		{[]string{"-expect", "1"}, "did you mean --expect?"},
		{[]string{"--expect", "five"}, `--expect: "five" is not a whole number`},
		{[]string{"--election-timeout", "10"}, "write 10s for seconds"},
	} {
		if code, _, errs := try(nil, "", c.args...); code != 64 || !strings.Contains(errs, c.want) {
			t.Errorf("%q: %d, %s; want %q", c.args, code, errs, c.want)
		}
	}
	for _, args := range [][]string{{"help"}, {"help", "config", "check"}, {"--help"}} {
		if code, out, errs := try(nil, "", args...); code != 0 || !strings.Contains(out, "--data-dir") {
			t.Errorf("%q: %d, %s", args, code, errs)
		}
	}
	if got := values(t, nil, "--Data_Dir", "/x")["data-dir"]; got != "/x" {
		t.Errorf("a flag in another spelling: %q", got)
	}
}

func TestTypedTextCannotControlTheTerminal(t *testing.T) {
	policy := written(t, `rules: [{who: ["user:a\e[2J", "group:\x9b"], may: take}]`)
	for _, args := range []string{"--ESC", "-ESC", "config check --config ESC", "key show ESC", "config check --expect 1 --policy-file " + policy} {
		_, out, errs := try(nil, "", strings.Fields(strings.ReplaceAll(args, "ESC", "\x1b[2J\u009b"))...)
		if strings.ContainsAny(out+errs, "\x1b\u009b") || !strings.Contains(errs, `\x1b`) {
			t.Errorf("%s: %q, %q", args, out, errs)
		}
	}
}
