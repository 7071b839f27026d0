package cli

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

func TestNoFlagReadsOctal(t *testing.T) {
	for _, cmd := range commandTree(newRoot()) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !strings.Contains(f.Value.Type(), "int") {
				return
			}
			for text, want := range map[string]string{"10": "10", " 10\r": "10", "08": "8", "007": "7"} {
				if err := f.Value.Set(text); err != nil || f.Value.String() != want {
					t.Errorf("%s --%s %q: got %v, %v", cmd.CommandPath(), f.Name, text, f.Value, err)
				}
			}
			if err := f.Value.Set("010"); err == nil && f.Value.String() != "10" {
				t.Errorf("%s --%s 010 is %v", cmd.CommandPath(), f.Name, f.Value)
			}
		})
	}
}

func TestWrongNumbersAndPairsAreRefused(t *testing.T) {
	a, socket := startAgent(t)
	t.Setenv("RAFTLOCK_SOCKET", socket)
	t.Setenv("RAFTLOCK_ADMIN_SOCKET", socket)
	for args, want := range map[string]string{
		"acquire a --permits 010":                         "may be octal",
		"acquire a --permits 1,000":                       "has separators",
		"acquire a --priority 3000000000":                 "give a 32-bit integer",
		"hold a --pid 4294967297":                         "is out of range",
		"acquire a -E -1":                                 "between 0 and 255, got -1",
		"run -E -1 a -- true":                             "between 0 and 255, got -1",
		"run --error-exit-code -1 a -- true":              "between 0 and 255, got -1",
		"run --error-exit-code 256 a -- true":             "between 0 and 255, got 256",
		"release a --token 3.7737085733437e+15":           "digits were probably lost",
		"admin force-release a --token 3.77371E+15":       "digits were probably lost",
		"admin recover --above 3.77371e+15":               "digits were probably lost",
		"renew a --token -1":                              "is not a token",
		"acquire a --metadata k=1,k=2":                    `the key "k" has two values`,
		"run --metadata k=1 --metadata j=1,k=2 a -- true": `the key "k" has two values`,
		"ls --metadata k=1 --metadata k=2":                `the key "k" has two values`,
	} {
		if code, out, errs := typed(strings.Fields(args)...); code != exitcode.Usage || out != "" || !strings.Contains(errs, want) {
			t.Errorf("%s: got %d, %q, %q; want %q", args, code, out, errs, want)
		}
	}
	if did := a.Events(); len(did) > 0 {
		t.Errorf("the agent got %q", did)
	}
}
