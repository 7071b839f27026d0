package sidecar

import (
	"strings"
	"testing"
)

// An agent starts with these settings, so the check must pass.
func TestForeignSyntaxGetsAWarning(t *testing.T) {
	for warning, lines := range map[string][]string{
		"variables are not replaced": {
			"zone: ${ZONE}", "zone: $ZONE", "name: $(hostname)", `zone: "{{zone}}"`, "name: web-%H", `zone: "%ZONE%"`, "zone: <your-zone>",
			"audit-log: /var/log/$HOST.log", "initial: [$A, $B, $C]",
		},
		"punctuation":       {"initial: h1; h2; h3", "initial: h1| h2| h3", "zone: a;", "name: h1,", "metrics-locks: a=x; b=y"},
		"comments":          {"zone: a#rack", "data-dir: /srv/locks // fast disk"},
		"part of the value": {"initial: (h1, h2, h3)", "initial: h1, h2, h3]", `zone: a"`},
	} {
		for _, line := range lines {
			path := written(t, line+"\nexpect: 3\njoin: h1\ninsecure-plaintext: true\n")
			code, _, errs := try(nil, "", "config", "check", "--config", path)
			if code != 0 || !strings.Contains(errs, "warning: "+path+":1: ") || strings.Count(errs, warning) != 1 {
				t.Errorf("%s: status %d, %q", line, code, errs)
			}
		}
	}
}

func TestOrdinarySyntaxGetsNoWarning(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	code, _, errs := try(nil, "", "config", "check", "--insecure-plaintext", "--name", "h1", "--expect", "3", "--initial", "h1, h2, h3,", "--zone", `"eu-west-1a"`,
		"--join", "[::1]:7946,[::1]", "--data-dir", "$HOME/data", "--metrics-locks", "jobs=cron/*")
	if code != 0 || errs != "" {
		t.Errorf("status %d, %q", code, errs)
	}
}

func TestInvalidValuesAreCapped(t *testing.T) {
	file := written(t, "expect: 1\nmetrics-locks: ["+strings.Repeat("a,", 30)+"]")
	_, _, stderr := try(nil, "", "config", "check", "--config", file)
	if strings.Count(stderr, "give a label and a pattern") != 10 || !strings.Contains(stderr, "settings: and 20 more") {
		t.Errorf("got %s", stderr)
	}
}

func TestOmittedErrorsOfAPolicyAreCounted(t *testing.T) {
	file := written(t, "rules:\n"+strings.Repeat("- {who: x, may: take}\n", 30))
	if _, _, stderr := try(nil, "", "config", "check", "--expect", "1", "--policy-file", file); !strings.Contains(stderr, "and 20 more") {
		t.Errorf("got %s", stderr)
	}
}
