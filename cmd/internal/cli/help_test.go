package cli

import (
	"os/exec"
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

// The example runs in a shell, where functions stand in for raftlock and sudo.
func TestAskExampleRevokesOnlyAfterItsWait(t *testing.T) {
	for status, revokes := range map[string]bool{"0": false, "64": false, "69": false, "75": true, "77": false, "127": false} {
		script := "raftlock() { return " + status + "; }; sudo() { echo \"$@\"; }\n" + newAsk(&global{}).Example
		out, err := exec.Command("sh", "-c", script).Output()
		if err != nil || strings.Contains(string(out), "force-release") != revokes {
			t.Errorf("after exit status %s: %q, %v", status, out, err)
		}
	}
}
