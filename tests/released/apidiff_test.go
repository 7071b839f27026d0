package released

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// apidiff notices changes that the listings do not show, such as a struct that is no longer comparable.
func TestGoAPIIsCompatibleWithOldReleases(t *testing.T) {
	t.Parallel()
	apidiff := strings.TrimSpace(output(t, root, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff"))
	trees := []string{"api", "sdk/go"}
	export := func(t *testing.T, dir, tree string) string {
		file := filepath.Join(t.TempDir(), "export")
		output(t, dir, apidiff, "-m", "-w", file, module+tree)
		return file
	}
	today := map[string]string{}
	for _, tree := range trees {
		today[tree] = export(t, root, tree)
	}
	for _, r := range Since(t, "0.1.0") {
		t.Run(r.Version, func(t *testing.T) {
			source := t.TempDir()
			if err := r.Unpack(root, source); err != nil {
				t.Fatal(err)
			}
			for _, tree := range trees {
				for change := range strings.Lines(output(t, root, apidiff, "-m", "-incompatible", export(t, source, tree), today[tree])) {
					if !wasReleased(r.Version, change) {
						t.Errorf("this change breaks programs: %s", change)
					}
				}
			}
		})
	}
}

var newRPC = regexp.MustCompile(`api/raftlock/v1\.\w+Client\.\w+: added`)

// wasReleased reports whether a change cannot be taken back. Up to 0.4.0, new RPCs added methods to gRPC's
// generated client interfaces. The comparison with later versions still notices any further one.
func wasReleased(version, change string) bool {
	return slices.Contains([]string{"0.1.0", "0.2.0", "0.3.0"}, version) && newRPC.MatchString(change)
}

func output(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(said(cmd.String(), err))
	}
	return string(out)
}
