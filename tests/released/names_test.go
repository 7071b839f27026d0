package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const root = "../.."

// All that the previous release offered is still there and unchanged, unless the changelog has an upgrade step for it.
func TestPublicNamesOfThePreviousReleaseStay(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	must(t, err)
	steps, listed := upgradeSteps(string(changelog)), previousOffers(t)
	compare := func(t *testing.T, java bool, now []offer, err error) {
		must(t, err)
		old := slices.DeleteFunc(slices.Clone(listed), func(o offer) bool { return strings.HasPrefix(o.thing, javaThing) != java })
		if len(old) == 0 {
			t.Fatal("the listing has none of these names")
		}
		for _, b := range breaks(old, now, steps) {
			t.Errorf("%s had in %q:\n\t%s\nToday there is:\n\t%s\n%s", Previous().Version, b.thing, b.part, closest(b.offer, now), b.advice)
		}
	}
	t.Run("listing", func(t *testing.T) {
		python, _ := devagent.Python(t, root)
		now, err := list(root, python)
		compare(t, false, now, err)
	})
	t.Run("Java", func(t *testing.T) {
		devagent.NeedsDriver(t, root, "java")
		now, err := javaAPI(root)
		compare(t, true, now, err)
	})
	// apidiff notices changes that the listing does not show, such as a struct that is no longer comparable.
	t.Run("apidiff", func(t *testing.T) {
		needs.Long(t)
		apidiff, source := output(t, root, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff"), Previous().Source(t, root)
		for _, tree := range []string{"api", "sdk/go"} {
			export := func(dir string) string {
				file := filepath.Join(t.TempDir(), "export")
				output(t, dir, apidiff, "-m", "-w", file, module+tree)
				return file
			}
			for change := range strings.Lines(output(t, root, apidiff, "-m", "-incompatible", export(source), export(root))) {
				if name := changedName(change); !steps.have(name) {
					t.Errorf("%s\n%s", strings.TrimSpace(change), needsStep(name))
				}
			}
		}
	})
}

func previousOffers(t *testing.T) []offer {
	t.Helper()
	text, err := os.ReadFile(Previous().ListingFile(root))
	must(t, err)
	all := parse(string(text))
	if len(all) < 1000 {
		t.Fatalf("%s has only %d names", Previous().ListingFile(root), len(all))
	}
	return all
}

func output(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(said(cmd.String(), err))
	}
	return strings.TrimSpace(string(out))
}
