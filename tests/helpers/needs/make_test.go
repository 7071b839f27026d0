package needs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A clone is a directory with the files that the Makefile reads. Its name has a space. Its
// PATH has only a few real programs, and fakes of others.
type clone struct {
	t         *testing.T
	dir, path string
	env       []string
}

func newClone(t *testing.T) *clone {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "my clone")
	c := &clone{t: t, dir: dir, path: filepath.Join(dir, "path")}
	for _, name := range []string{"Makefile", "go.mod", "tools/host.sh", "tools/compile.sh", "tools/steps.sh", "tools/test.sh", "sdk/python/pyproject.toml",
		"sdk/python/requirements/dev.txt", "sdk/python/requirements/oldest.txt"} {
		text, err := os.ReadFile(filepath.Join("../../..", name))
		if err != nil {
			t.Fatal(err)
		}
		c.write(name, string(text))
	}
	if err := os.CopyFS(filepath.Join(dir, "tools/make"), os.DirFS("../../../tools/make")); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "sdk/python/src"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"bash", "sh", "make", "awk", "cat", "dirname", "env", "find", "grep", "mkdir", "nice", "nproc", "rm", "sed", "sleep", "sort", "tee", "timeout", "touch", "true", "wc"} {
		real, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(c.path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(real, filepath.Join(c.path, name)); err != nil {
			t.Fatal(err)
		}
	}
	c.env = []string{"PATH=" + c.path, "HOME=" + t.TempDir()}
	return c
}

func (c *clone) write(name, text string) {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		c.t.Fatal(err)
	}
}

// fake adds a program to the PATH.
func (c *clone) fake(name, script string) { c.write("path/"+name, "#!/bin/sh\n"+script+"\n") }

func (c *clone) make(args ...string) (said string, ok bool) {
	c.t.Helper()
	cmd := exec.Command(filepath.Join(c.path, "make"), append([]string{"--no-print-directory", "-C", c.dir}, args...)...)
	cmd.Env = c.env
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

func (c *clone) wants(said string, parts ...string) {
	c.t.Helper()
	for _, part := range parts {
		if !strings.Contains(said, part) {
			c.t.Errorf("%q is not in\n%s", part, said)
		}
	}
}

// fakeTiers gives the clone a package of each kind, and a go command that runs script for "go test".
func (c *clone) fakeTiers(script string) {
	for _, dir := range []string{"a", "tests/sim", "slower"} {
		c.write(dir+"/a_test.go", "// It does not call needs.SlowPackage(m).\n")
	}
	for _, dir := range []string{"slow", "slow/below", "tests/smoke"} {
		c.write(dir+"/main_test.go", "\tneeds.SlowPackage(m)\n")
	}
	c.fake("go", `case "$*" in
"list -e"*" ./...") printf 'github.com/raftlock/raftlock/%s\n' a tests/sim slow slow/below slower tests/smoke ;;
*"test -vet=off"*) `+script+` ;;
esac`)
}

// Every part runs, whichever fails, and whatever the host lacks. The output ends with what was
// left out and what failed.
func TestOneFailureHidesNoOther(t *testing.T) {
	c := newClone(t)
	c.fakeTiers(`case "$RAFTLOCK_SLOW $*" in
	0*./a*) printf -- '--- FAIL: TestA (1s)\nnoise\nFAIL\tgithub.com/raftlock/raftlock/fsm\t1s\n'; exit 1 ;;
	*./slow/below) echo curl >>"$RAFTLOCK_LEFT_OUT"; printf 'FAIL\tgithub.com/raftlock/raftlock/uds [build failed]\n'; exit 1 ;;
	1*./tests/sim) printf 'ok  \tthe simulator\n' ;;
	esac`)
	said, ok := c.make("test-all")
	c.wants(said, "the simulator", "Left out: the tests that need Python (make python-venv), curl.\n"+
		"FAILED, with details in .bin/test-logs/go.log:\n  uds [build failed]\n"+
		"FAILED, with details in .bin/test-logs/packages.log:\n  fsm TestA\n")
	if ok || strings.Contains(said, "noise") {
		t.Errorf("it passed (%v), or printed the logs:\n%s", ok, said)
	}
}

func TestNothingIsLeftOutInCI(t *testing.T) {
	c := newClone(t)
	c.fakeTiers("true")
	for ci, passes := range map[string]bool{"CI=": true, "CI=true": false} {
		if said, ok := c.make("test-all", ci); ok != passes || !strings.Contains(said, "Left out: ") {
			t.Errorf("%s:\n%s", ci, said)
		}
	}
}
