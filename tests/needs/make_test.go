package needs

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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
	for _, name := range []string{"Makefile", "go.mod", "tools/host.sh", "tools/compile.sh", "tools/test.sh", "sdk/python/pyproject.toml",
		"sdk/python/requirements/dev.txt", "sdk/python/requirements/oldest.txt"} {
		text, err := os.ReadFile(filepath.Join("../..", name))
		if err != nil {
			t.Fatal(err)
		}
		c.write(name, string(text))
	}
	if err := os.CopyFS(filepath.Join(dir, "tools/make"), os.DirFS("../../tools/make")); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "sdk/python/src"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"bash", "sh", "make", "awk", "cat", "dirname", "env", "find", "grep", "mkdir", "nice", "nproc", "rm", "sed", "sort", "tee", "touch", "true", "wc"} {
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

// fakeGo adds a fake go command, which pretends to list and compile thirty packages.
// For any other arguments it prints them.
func (c *clone) fakeGo() {
	c.fake("go", `case "$1 $2" in
"list -m") echo github.com/raftlock/raftlock ;;
"list -deps" | "list -export") for n in 1 2 3; do for m in 0 1 2 3 4 5 6 7 8 9; do echo "a/package$n$m"; echo "a/package$n$m" >&2; done; done ;;
*) echo "go $*" ;;
esac`)
}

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

// A make target says which programs are missing before it compiles anything.
func TestTargetsNameWhatTheyLack(t *testing.T) {
	c := newClone(t)
	said, ok := c.make("run")
	c.wants(said, "built with Go 1.", "https://go.dev/dl/")
	if ok {
		t.Error("make run went on without Go")
	}
	c.fakeGo()
	for target, wants := range map[string]string{
		"python-venv": "apt-get install python3 python3-venv",
		"trace":       "apt-get install curl iproute2",
		"race":        "apt-get install gcc",
	} {
		said, ok := c.make(target)
		c.wants(said, wants)
		if ok || strings.Contains(said, "compiling") || strings.Contains(said, "go build") {
			t.Errorf("make %s went on:\n%s", target, said)
		}
	}
}

// make run says that it compiles, and how long that will take. The last thing that it
// runs is the agent.
func TestRunSaysThatItCompiles(t *testing.T) {
	c := newClone(t)
	c.fakeGo()
	c.write("bin/raftlock-sidecar", "#!/bin/sh\necho the agent, in $HOME\n")
	missing := filepath.Join(t.TempDir(), "missing")
	for name, env := range map[string][]string{
		"a home":         c.env,
		"no home":        {"PATH=" + c.path},
		"a missing home": {"PATH=" + c.path, "HOME=" + missing},
	} {
		t.Run(name, func(t *testing.T) {
			c := &clone{t, c.dir, c.path, env}
			said, ok := c.make("run")
			c.wants(said, "compiling: with empty caches this takes about two minutes", "go build -o bin/raftlock ./cmd/raftlock", "the agent, in /")
			if !ok {
				t.Errorf("it failed:\n%s", said)
			}
			if _, err := os.Stat(missing); err == nil {
				t.Error("it made the home that was missing")
			}
		})
	}
}

// Virtual environments work only with the Python that made them. If the host has
// another Python now, they are made again.
func TestAnotherPythonMakesItsEnvironments(t *testing.T) {
	c := newClone(t)
	c.fakeGo()
	c.write(".bin/python/.made-3.11", "")
	c.write(".bin/python-pip/.made-3.11", "")
	for version, made := range map[string]bool{"3.11": true, "3.13": false} {
		c.fake("python3", "echo "+version)
		plan, ok := c.make("-n", "python-venv")
		if !ok || strings.Contains(plan, "-m venv") == made {
			t.Errorf("with Python %s: %v\n%s", version, ok, plan)
		}
	}
}

// fakeTiers gives the clone a package of each kind, and a go command that runs script for "go test".
func (c *clone) fakeTiers(script string) {
	for _, dir := range []string{"a", "sim", "sim/new", "slower", "module/below", ".bin/module"} {
		c.write(dir+"/a_test.go", "// It does not call needs.SlowPackage(m).\n")
	}
	for _, dir := range []string{"slow", "slow/below", "tests/smoke"} {
		c.write(dir+"/main_test.go", "\tneeds.SlowPackage(m)\n")
	}
	for _, dir := range []string{"module", "untested", ".bin/module"} {
		c.write(dir+"/go.mod", "")
	}
	c.fake("go", `case "$*" in
"list -e"*" ./...") printf 'github.com/raftlock/raftlock/%s\n' a sim sim/new slow slow/below slower tests/smoke ;;
*"test -vet=off"*) `+script+` ;;
esac`)
}

func TestEachTierRunsItsTests(t *testing.T) {
	c := newClone(t)
	c.fakeTiers(`printf 'ok  \t%s\n' "programs=${RAFTLOCK_PROGRAMS##*/} seeds=$RAFTLOCK_SEED$RAPID_SEED slow=$RAFTLOCK_SLOW $*" |
		sed -E 's/ -(vet=off|(timeout|p|parallel) [^ ]+|skip [^ ]*Fire[^ ]*)//g'`)
	first := []string{
		"programs=none seeds=11 slow=0 test ./a ./sim/new ./slower\n",
		"programs=none seeds=11 slow=0 test ./sim\n",
		"programs=bin seeds=11 slow=1 test -count=1 ./tests/smoke\n",
	}
	second := []string{
		"programs=bin seeds=11 slow=1 test -count=1 ./sim\n",
		"slow=1 test -count=1 ./slow ./slow/below\n",
		"slow=1 test -count=1 ./a ./sim/new ./slower\n",
		"test -count=1 -run ^Test(PlannedRestartsPauseLittle|AlertForBlockedUDP|AlertsFor(Firewalls|DisksDrainsAndNoQuorum|StrayHostsButNotForRestarts))$ ./tests/processes\n",
	}
	for _, try := range []struct{ args, want []string }{
		{[]string{"test"}, first},
		{[]string{"test", "WITHOUT=slower/..."}, []string{" ./a ./sim/new\n", first[1], first[2]}},
		{[]string{"test-all"}, slices.Concat(first, second, []string{"slow=1 -C module test -count=1 ./...\n"})},
		{[]string{"test-all", "WITHOUT=first module"}, second},
	} {
		said, ok := c.make(try.args...)
		c.wants(said, try.want...)
		if !ok || strings.Count(said, "ok  \t") != len(try.want) {
			t.Errorf("make %v failed, or ran more:\n%s", try.args, said)
		}
	}
}

// Without the variable, a target that names no test would pass, and run none.
func TestOtherTargetsRunSlowTests(t *testing.T) {
	c := newClone(t)
	c.fake("go", `echo "slow=$RAFTLOCK_SLOW $*"`)
	c.env = append(c.env, "RAFTLOCK_SLOW=0")
	said, _ := c.make("deploy-check")
	c.wants(said, "slow=1 test ")
}

// Every part runs, whichever fails, and whatever the host lacks. The output ends with what was
// left out and what failed.
func TestOneFailureHidesNoOther(t *testing.T) {
	c := newClone(t)
	c.fakeTiers(`case "$RAFTLOCK_SLOW $*" in
	0*./a*) printf -- '--- FAIL: TestA (1s)\nnoise\nFAIL\tgithub.com/raftlock/raftlock/fsm\t1s\n'; exit 1 ;;
	*./slow/below) echo curl >>"$RAFTLOCK_LEFT_OUT"; printf 'FAIL\tgithub.com/raftlock/raftlock/uds [build failed]\n'; exit 1 ;;
	*module*) printf 'ok  \tthe module\n' ;;
	esac`)
	said, ok := c.make("test-all")
	c.wants(said, "the module", "Left out: the tests that need Python (make python-venv), curl.\n"+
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
