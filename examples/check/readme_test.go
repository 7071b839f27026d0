package check

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/markdown"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Runs the README's blocks in their order. A console block has one command, and all of its output.
func TestCheckReadme(t *testing.T) {
	needs.Only(t, "clients")
	t.Parallel()
	page, err := os.ReadFile("README.md")
	must(t, err)
	u := startServers(t).emptyDatabase(t)
	u.env = append(u.env, "PSQLRC="+os.DevNull)
	u.output(u.command("cp", "check.sh", filepath.Join(u.home, "check.sh")))
	checks := 0
	for _, b := range markdown.Blocks(string(page)) {
		if b.RunBy() != t.Name() {
			t.Fatalf("line %d: got a block that is run by %q, want %s", b.Line, b.RunBy(), t.Name())
		}
		command, want, status := b.Text, "", ok
		if b.Language == "console" {
			end := strings.Index(b.Text, "This check is for")
			if end < 0 {
				t.Fatalf("line %d: got no output of the check, want it", b.Line)
			}
			command, want = strings.TrimPrefix(b.Text[:end], "$ "), b.Text[end:]
			checks++
		}
		if strings.Contains(want, "FAILED") {
			status = failed
		}
		cmd := u.command("bash", "-ec", command)
		cmd.Dir = u.home
		if got := u.start(cmd).want(status); want != "" && strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("line %d: got\n%s\nwant\n%s", b.Line, got, want)
		}
	}
	if checks < 2 {
		t.Errorf("got %d checks in the README, want a faulty and a corrected one", checks)
	}
}
