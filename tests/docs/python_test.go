package docs

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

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
