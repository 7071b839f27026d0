package helm

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/markdown"
)

// "helm upgrade --reuse-values" can bring an older chart's "joinOnly: false" along.
func TestOnlyATrialFoundsByItself(t *testing.T) {
	has(t, render(t, "--is-upgrade", "--set=joinOnly=false")[voters].Spec, "!RAFTLOCK_JOIN_ONLY")
	has(t, render(t, "--set=trial=true")[voters].Spec, `{"name":"RAFTLOCK_JOIN_ONLY","value":"false"}`)
}

func TestNotesNameTheCommandThatFounds(t *testing.T) {
	for trial, want := range map[bool][]string{
		false: {"exec -it raftlock-0 -- raftlock admin init", "Only at a first start, or if no agent of the cluster survives", "!This is a trial"},
		true:  {"This is a trial", "!admin init"},
	} {
		out, err := run(t, "helm", "install", "any", "raftlock", "--dry-run=client", fmt.Sprint("--set=trial=", trial))
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		_, notes, _ := strings.Cut(string(out), "\nNOTES:")
		has(t, notes, append(want, "!--set")...)
	}
}

// blockWith returns the first block of a page that contains a text.
func blockWith(t *testing.T, page, text string) []byte {
	t.Helper()
	for _, block := range markdown.Blocks(string(read(t, "../../docs/"+page))) {
		if strings.Contains(block.Text, text) {
			return []byte(block.Text)
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return nil
}

func TestValuesFileOfTheManualServesForUpgrades(t *testing.T) {
	file := filepath.Join(t.TempDir(), "raftlock-values.yaml")
	if err := os.WriteFile(file, blockWith(t, "kubernetes.md", "image:"), 0o600); err != nil {
		t.Fatal(err)
	}
	has(t, render(t, "--is-upgrade", "--values", file)[voters].Spec, "!RAFTLOCK_JOIN_ONLY")
}

var (
	// changesTheVoters matches a command in a block or a sentence, with its continuation lines.
	changesTheVoters = regexp.MustCompile("(helm (install|upgrade|rollback) raftlock|kubectl [^`\n]*(set env|patch) statefulset)(\\\\\n|[^`\n])*" +
		"|.*voters\\.yaml.*kubectl.* apply .*|kubectl .*apply [^`\n]*voters\\.yaml")
	changeBesideTheFile = regexp.MustCompile(`--set|reuse-values`)
)

// A change that is not in the file is undone by the next step, and a step without the file can drop a tenant.
func TestManualChangesTheVotersOnlyThroughTheFile(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	trial, found := strings.TrimSpace(string(blockWith(t, "kubernetes.md", "trial=true"))), 0
	for _, page := range pages {
		for _, command := range changesTheVoters.FindAllString(string(read(t, page)), -1) {
			found++
			if command != trial && (!strings.Contains(command, " -f raftlock-values.yaml") || changeBesideTheFile.MatchString(command)) {
				t.Errorf("%s has %q, want a command that takes everything from raftlock-values.yaml or the kustomization", page, command)
			}
		}
	}
	if found < 10 {
		t.Errorf("found %d commands, want at least 10: is the pattern still right?", found)
	}
}
