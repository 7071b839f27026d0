package docs

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

// pip can install the SDK from its directory. Its dependencies are in the environment
// already, and are not installed again.
func TestPythonFromTheFolder(t *testing.T) {
	needs.Long(t)
	python, _ := devagent.Python(t, root)
	to := t.TempDir()
	install := exec.Command(python, "-m", "pip", "--quiet", "--disable-pip-version-check", "install",
		"--no-deps", "--target", to, filepath.Join(root, "sdk", "python"))
	if out, err := ends(install); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	importable(t, python, to)
}

// importable checks that the package that pip installed into a directory can be imported,
// and has its types.
func importable(t *testing.T, python, folder string) {
	t.Helper()
	look := exec.Command(python, "-c", "import raftlock; print(raftlock.__file__)")
	look.Env = append(look.Environ(), "PYTHONPATH="+folder)
	out, err := ends(look)
	if err != nil || !strings.HasPrefix(string(out), folder) {
		t.Errorf("%v\n%s", err, out)
	}
	if typed, _ := filepath.Glob(filepath.Join(folder, "raftlock", "py.typed")); len(typed) == 0 {
		t.Error("it has no py.typed")
	}
}
