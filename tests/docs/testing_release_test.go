package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A team installs the files of "make release" into an empty project, and types what the page says.
// "make release-check STEPS=packages" runs this. pip fetches pytest and the client's dependencies.
func TestTestingPageWorksWithoutGo(t *testing.T) {
	needs.Only(t, "packages")
	dist, err := filepath.Abs(filepath.Join(root, "dist"))
	if err != nil {
		t.Fatal(err)
	}
	installs := runBy(t, "docs/testing.md", t.Name())
	for i, c := range []struct{ client, file, passed, version string }{
		{"python", "test_report.py", "1 passed", ".venv/bin/raftlock version"},
		{"node", "report.test.mjs", "pass 1", "npx --offline raftlock version"},
	} {
		t.Run(c.client, func(t *testing.T) {
			guide := "sdk/" + c.client + "/README.md"
			_, section, found := strings.Cut(read(t, guide), "\n## Test\n")
			if !found {
				t.Fatalf("%s shows no test", guide)
			}
			project, commands := t.TempDir(), installs[i].text
			if err := os.WriteFile(filepath.Join(project, c.file), []byte(blocks(guide, section)[0].text), 0o644); err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command("bash", "-euc", commands+c.version)
			cmd.Dir = project
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
				return strings.HasPrefix(v, "RAFTLOCK_") || strings.HasPrefix(v, "PYTHONPATH=")
			})
			cmd.Env = append(cmd.Env, "DIST="+dist, "PATH="+pathWithoutGo(t))
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), c.passed) {
				t.Errorf("%s: %v\n%s", installs[i], err, out)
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
