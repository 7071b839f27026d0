package helm

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/tests/markdown"
)

const joinOnlyVariable = `{"name":"RAFTLOCK_JOIN_ONLY","value":"true"}`

// Without the value, an upgrade of the chart must not change the pods for its sake.
func TestJoinOnlyIsOffByDefault(t *testing.T) {
	has(t, render(t)[voters].Spec, "!JOIN_ONLY")
	has(t, string(read(t, "../kubernetes/voters.yaml")), "!JOIN_ONLY")
}

func TestNotesNameTheCommandThatFounds(t *testing.T) {
	for value, want := range map[bool][]string{
		true:  {"exec -it raftlock-0 -- raftlock admin init", "Only at a first start, or if no agent of the cluster survives", "!Without joinOnly"},
		false: {"Without joinOnly", "!admin init"},
	} {
		out, err := run(t, "helm", "install", "any", "raftlock", "--dry-run=client", fmt.Sprint("--set=joinOnly=", value))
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

func TestValuesFileOfTheManualHasJoinOnly(t *testing.T) {
	file := filepath.Join(t.TempDir(), "raftlock-values.yaml")
	if err := os.WriteFile(file, blockWith(t, "kubernetes.md", "image:"), 0o600); err != nil {
		t.Fatal(err)
	}
	has(t, render(t, "--is-upgrade", "--values", file)[voters].Spec, joinOnlyVariable)
}

// TestWithoutHelm in tests/kubernetes applies the kustomization.
func TestKustomizationOfTheManualHasJoinOnly(t *testing.T) {
	var kustomization struct{ Patches []struct{ Patch string } }
	if err := yaml.Unmarshal(blockWith(t, "install-other.md", "resources: [voters.yaml]"), &kustomization); err != nil {
		t.Fatal(err)
	}
	patches := map[string]object{}
	for _, p := range kustomization.Patches {
		var patch object
		if err := yaml.Unmarshal([]byte(p.Patch), &patch); err != nil {
			t.Fatal(err)
		}
		patches[patch.Kind+"/"+patch.Metadata.Name] = patch
	}
	has(t, patches[voters].Spec, `"containers":[{"env":[`+joinOnlyVariable+`],"name":"agent"}]`)
}

var (
	// changesTheVoters matches a command in a block or a sentence, with its continuation lines.
	changesTheVoters = regexp.MustCompile("(helm (install|upgrade|rollback) raftlock|kubectl [^`\n]*(set env|patch) statefulset)(\\\\\n|[^`\n])*" +
		"|.*voters\\.yaml.*kubectl.* apply .*|kubectl .*apply [^`\n]*voters\\.yaml")
	changeBesideTheFile = regexp.MustCompile(`--set|reuse-values`)
)

// A change that is not in the file is undone by the next step, and a step without the file can drop joinOnly.
func TestManualChangesTheVotersOnlyThroughTheFile(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	trial, found := strings.TrimSpace(string(blockWith(t, "kubernetes.md", "--wait --set-json"))), 0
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
