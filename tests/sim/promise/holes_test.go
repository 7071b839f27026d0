//go:build stepwise

package promise

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// holes has the mutants that open a hole which a release had.
var holes = []string{
	"agent-repeat-restarts",
	"leader-gone-logged",
	"leader-release-taken",
	"leader-release-withdrawn",
	"sdk-resume-covers",
	"sdk-ttl-refused",
	"session-forgotten-answer",
	"session-lost-kept",
	"session-ttl-earlier",
}

// Random schedules must find each of them. With the fix, the same schedule must pass.
func TestKnownHolesAreFound(t *testing.T) {
	needs.Only(t, "holes")
	root, err := filepath.Abs("../../..")
	must(err)
	all, err := mutant.Read(root)
	must(err)
	files, err := mutant.Files(root, slices.DeleteFunc(all, func(m mutant.Mutant) bool { return !slices.Contains(holes, m.Name) }))
	must(err)
	overlay, err := mutant.WriteOverlay(t.TempDir(), files)
	must(err)
	program := filepath.Join(t.TempDir(), "search")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-tags", "stepwise", "-overlay", overlay, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	search := func(hole string, flags ...string) ([]byte, error) {
		cmd := exec.Command(program, append([]string{"-test.run", "^TestRandomSchedules$", "-walk", walkFor.String()}, flags...)...)
		cmd.Env = append(os.Environ(), mutant.Variable+"="+hole)
		return cmd.CombinedOutput()
	}
	for _, hole := range holes {
		t.Run(hole, func(t *testing.T) {
			out, _ := search(hole, "-seed", "1")
			found := regexp.MustCompile(`seed (\d+), after .*, but .*`).FindSubmatch(out)
			if found == nil {
				t.Fatalf("not found in %v:\n%s", *walkFor, out)
			}
			t.Logf("%s", found[0])
			if out, err := search("", "-seed", string(found[1]), "-schedules", "1"); err != nil {
				t.Errorf("with the fix: %v\n%s", err, out)
			}
		})
	}
}
