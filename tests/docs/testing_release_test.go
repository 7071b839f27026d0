//go:build release

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A team installs the files of "make release" into an empty project, and types what the page says.
// "make release-test" runs this. pip fetches pytest and the client's dependencies.
func TestTestingPageWorksWithoutGo(t *testing.T) {
	dist, err := filepath.Abs(filepath.Join(root, "dist"))
	if err != nil {
		t.Fatal(err)
	}
	all := blocks(testingPage, read(t, testingPage))
	for _, c := range []struct{ language, file, passed, version string }{
		{"python", "test_report.py", "5 passed", ".venv/bin/raftlock version"},
		{"js", "report.test.mjs", "fail 0", "npx --offline raftlock version"},
	} {
		t.Run(c.language, func(t *testing.T) {
			i := slices.IndexFunc(all, func(b block) bool { return b.language == c.language })
			if i < 0 {
				t.Fatal("the page has no such tests")
			}
			project, commands := t.TempDir(), all[i+1].text
			if err := os.WriteFile(filepath.Join(project, c.file), []byte(all[i].text), 0o644); err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command("bash", "-euc", commands+c.version)
			cmd.Dir = project
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
				return strings.HasPrefix(v, "RAFTLOCK_") || strings.HasPrefix(v, "PYTHONPATH=")
			})
			cmd.Env = append(cmd.Env, "DIST="+dist, "PATH="+pathWithoutGo(t))
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), c.passed) {
				t.Errorf("%s: %v\n%s", all[i+1], err, out)
			}
		})
	}
}

// pathWithoutGo returns a directory with every program on the PATH, except Go's and RaftLock's.
func pathWithoutGo(t *testing.T) string {
	path := t.TempDir()
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		programs, _ := os.ReadDir(dir) // it need not exist
		for _, p := range programs {
			if name := p.Name(); name != "go" && !strings.HasPrefix(name, "raftlock") {
				_ = os.Symlink(filepath.Join(dir, name), filepath.Join(path, name)) // the first of a name wins
			}
		}
	}
	return path
}
