package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestHelpGroupsTheCommandsAndEndsWithTheStatuses(t *testing.T) {
	_, out, _ := typed("--help")
	rest := regexp.MustCompile(`Additional Commands:\n  completion .*\n  help .*\n  version .*\n\n`)
	if !rest.MatchString(out) || !strings.HasSuffix(out, "\n\n"+exitsText()+"\n") {
		t.Errorf("a command has no group, or the statuses are not last:\n%s", out)
	}
	if _, out, _ := typed("get", "--help"); strings.Contains(out, exitsText()) {
		t.Errorf("a command repeats the statuses:\n%s", out)
	}
}
