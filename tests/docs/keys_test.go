package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// makeKey makes a key file as the pages say, and returns its path.
func makeKey(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "cluster.key")
	if out, err := ends(exec.Command("bash", "-c", filepath.Join(bin, "raftlock-sidecar")+" key new > "+path)); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}

// docs/security.md says how to make a key and how to append a second one. The agent must
// take both.
func TestKeyCommands(t *testing.T) {
	for page, keys := range map[string]int{"docs/security.md": 2, "docs/install.md": 1} {
		dir := t.TempDir()
		for _, b := range blocks(page, read(t, page)) {
			if name, _ := b.mark("run by:"); name != "TestKeyCommands" {
				continue
			}
			// After each block, the key is installed.
			script := strings.ReplaceAll(b.text, "/etc/raftlock/", "installed-") + "cp cluster.key installed-cluster.key"
			cmd := exec.Command("bash", "-ec", script)
			cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
			if out, err := ends(cmd); err != nil {
				t.Errorf("%s: %v\n%s", b, err, out)
			}
		}
		out, err := ends(exec.Command(filepath.Join(bin, "raftlock-sidecar"), "key", "show", filepath.Join(dir, "cluster.key")))
		if ids := strings.Fields(string(out)); err != nil || len(ids) != keys {
			t.Errorf("%s: %v, keys %q, want %d", page, err, ids, keys)
		}
	}
}
