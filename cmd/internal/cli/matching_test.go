package cli

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// A slip on the command line must not release more than was meant. No agent is asked.
func TestFiltersThatAreRefused(t *testing.T) {
	for says, args := range map[string][]string{
		"--owner must not be empty":             {"--pattern", "*", "--owner", ""},
		"--plain needs --pattern":               {"--plain"},
		"use --pattern, in quotes":              {"--pattern", "order/1", "order/2"},
		"--dry-run cannot be combined":          {"order/1", "--dry-run"},
		"--token and --session need a lock's n": {"--owner", "job", "--token", "7"},
	} {
		code, _, errs := typed(append([]string{"admin", "force-release", "--now", "--yes", "--admin-socket", "/nowhere"}, args...)...)
		if code != exitcode.Usage || !strings.Contains(errs, says) {
			t.Errorf("%q: %d, %q", args, code, errs)
		}
	}
}
