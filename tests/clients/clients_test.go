package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var (
	bin     string
	root, _ = filepath.Abs("../..")
)

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	devagent.FindServers()
	os.Exit(devagent.Main(m, root, &bin))
}

// A project is a directory in which commands run with the environment of an agent's user.
type project struct {
	t     *testing.T
	dir   string
	agent *devagent.Agent
}

func newProject(t *testing.T, dir string) project {
	t.Helper()
	t.Parallel()
	return project{t, dir, devagent.Start(t, bin)}
}

func (p project) write(name, text string) {
	p.t.Helper()
	path := filepath.Join(p.dir, name)
	must(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(p.t, os.WriteFile(path, []byte(text), 0o644))
}

// run returns the output of a command, which has to succeed and to exit by itself.
func (p project) run(args ...string) string {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = p.dir, p.agent.Env(), time.Second
	return devagent.Output(p.t, cmd)
}

func (p project) expect(pattern string, args ...string) {
	p.t.Helper()
	if out := p.run(args...); !regexp.MustCompile(pattern).MatchString(out) {
		p.t.Fatalf("%s did not print %s:\n%s", args, pattern, out)
	}
}

// expectFree waits for a lock that a process held when it exited, with a TTL of an hour.
func (p project) expectFree(lock string) {
	p.t.Helper()
	p.run(filepath.Join(bin, "raftlock"), "run", "--wait", "1m", lock, "--", "true")
}

const (
	report = `^holding the lock with token \d+\n$`
	job    = `^running the job with token \d+\n$`
)

var must = devagent.Must
