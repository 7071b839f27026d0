package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// A language says how the test of one guide differs from the others.
type language struct {
	client string
	env    []string
	// edits are pairs of old and new text in the guide's commands. They pin a version, save time, or
	// leave out a build that the Makefile has done, and whose files other tests are using.
	edits []string
	// sigtermStatus is the exit status after a clean shutdown.
	sigtermStatus int
	// mistakes tries variations of the program that fences a write. It may be nil.
	mistakes func(reader, example)
	// pauses are pairs of old and new text that add pauses to the request handler, if the guide has one.
	pauses []string
}

// A reader follows a guide in a directory beside the clone.
type reader struct {
	project
	language
	// profile has the commands that come first in each terminal.
	profile string
	rival   *raftlock.Client
}

func newReader(t *testing.T, l language) reader {
	parent := t.TempDir()
	r := reader{project: newProject(t, filepath.Join(parent, "app")), language: l}
	must(t, os.Mkdir(r.dir, 0o755))
	must(t, os.Symlink(root, filepath.Join(parent, "raftlock")))
	r.edits = append(r.edits, "~/", r.agent.Home+"/", "$PWD/../raftlock/bin", bin)
	r.rival = r.agent.Client
	return r
}

// terminal types commands into a new terminal.
func (r reader) terminal(commands string) program { return startProgram(r.t, r.shell(commands)) }

func (r reader) shell(commands string) *exec.Cmd {
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", strings.NewReplacer(r.edits...).Replace(r.profile+commands))
	cmd.Dir, cmd.Env = r.dir, append(r.agent.Env(), r.env...)
	return cmd
}

// save writes a section's example, and runs the commands that prepare it.
func (r reader) save(s section) example {
	e := s.example()
	r.write(e.file, e.source)
	r.terminal(e.prepare).exits(0)
	return e
}

// start runs an example in place of the shell, so that its exit status after a signal is its own.
func (r reader) start(e example) program { return r.terminal("exec " + e.command) }

// hold waits until the rival has the lock.
func (r reader) hold(name string) (*raftlock.Lock, uint64) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	lock, err := r.rival.Lock(ctx, name)
	must(r.t, err)
	r.t.Cleanup(lock.StartUnlock)
	token, err := lock.Token()
	must(r.t, err)
	return lock, token
}

func (r reader) get(name string) raftlock.LockInfo {
	r.t.Helper()
	info, err := r.rival.Get(r.t.Context(), name)
	must(r.t, err)
	return info
}

// startWaiting starts an example whose lock is taken, and returns when it waits in the queue.
func (r reader) startWaiting(e example, name string) program {
	r.t.Helper()
	p := r.start(e)
	p.await("a wait for "+name, func() bool { return r.get(name).Waiters == 1 })
	if out := p.Log(); out != "" {
		r.t.Fatalf("%s has printed this without the lock:\n%s", e.command, out)
	}
	return p
}
