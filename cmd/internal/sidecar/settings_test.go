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

func TestExpectFollowsFromInitial(t *testing.T) {
	const three = "initial: [a, b, c]\n"
	for _, c := range []struct {
		name, file string
		env        map[string]string
		args       []string
		shown      string
		refusal    string
	}{
		{name: "neither", shown: "5 # default"},
		{name: "an empty list", file: "initial: []", shown: "5 # default"},
		{name: "one name", file: "initial: [a]", shown: "5 # default", refusal: "for a single voter, also give --expect 1"},
		{name: "a single voter", file: "initial: [a]", args: []string{"--expect", "1"}, shown: "1 # --expect"},
		{name: "three names", file: three, shown: "3 # follows from initial"},
		{name: "five names", file: "initial: [a, b, c, d, e]", shown: "5 # follows from initial"},
		{name: "the list that wins", file: "initial: [a]", env: map[string]string{"RAFTLOCK_INITIAL": "a,b,c"}, shown: "3 # follows from initial"},
		{name: "both", file: three, args: []string{"--expect", "3"}, shown: "3 # --expect"},
		{name: "the default in the file", file: three + "expect: 5", shown: "5 # ", refusal: "--expect is 5, but --initial lists 3"},
		{name: "the default as a variable", file: three, env: map[string]string{"RAFTLOCK_EXPECT": "5"}, shown: "5 # RAFTLOCK_EXPECT", refusal: "--expect is 5, but --initial lists 3"},
		{name: "the default as a flag", file: three, args: []string{"--expect", "5"}, shown: "5 # --expect", refusal: "--expect is 5, but --initial lists 3"},
		{name: "dev", file: three, args: []string{"--dev", "--dev-dir", "/tmp/x"}, shown: "1 # --dev", refusal: "--expect is 1, but --initial lists 3"},
		{name: "a duplicate", file: "initial: [a, b, a]", shown: "3 # ", refusal: `duplicate or empty name "a"`},
		{name: "an even number", file: "initial: [a, b, c, d]", shown: "5 # default", refusal: "--initial lists 4 agents, but a cluster starts with 1, 3 or 5"},
		{name: "too many", file: "initial: [a, b, c, d, e, f, g]", shown: "5 # default", refusal: "--initial lists 7 agents"},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := append([]string{"--config", written(t, "name: a\ninsecure-plaintext: true\n"+c.file)}, c.args...)
			if _, out, _ := try(c.env, "", append([]string{"config", "show"}, args...)...); !strings.Contains(out, "\nexpect: "+c.shown) {
				t.Errorf("no expect: %s in\n%s", c.shown, out)
			}
			code, _, errs := try(c.env, "", append([]string{"config", "check"}, args...)...)
			if (code == 0) != (c.refusal == "") || !strings.Contains(errs, c.refusal) {
				t.Errorf("exit status %d, %q", code, errs)
			}
		})
	}
}
