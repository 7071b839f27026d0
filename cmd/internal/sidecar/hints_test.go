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
		{[]string{"start"}, "raftlock-sidecar starts the agent without a command"},
		{[]string{"status"}, "as in raftlock status"},
		{[]string{"confg"}, "did you mean raftlock-sidecar config?"},
		{[]string{"config", "chekc"}, "did you mean raftlock-sidecar config check?"},
		{[]string{"versoin"}, "did you mean raftlock-sidecar version?"},
		{[]string{"—dev"}, "type --dev"},
		{[]string{"sidecar.yaml"}, "--config sidecar.yaml"},
		{[]string{"config", "check", "sidecar.yaml"}, "--config sidecar.yaml"},
		{[]string{"--insecure-plaintext", "true"}, "write --flag=true"},
		{[]string{"--datadir", "/x"}, "did you mean --data-dir?"},
		{[]string{"-dev"}, "did you mean --dev?"},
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
