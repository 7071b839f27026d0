// Package devagent gives tests what a new user has: the programs, built from this tree,
// and an agent on one host ("make run"). With it, the tests of the examples and of the
// documentation can type the same commands that the documentation tells people to type.
//
// Tests that need several agents use StartCluster. Its agents can be killed, restarted and paused:
//
//	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 3})
//	c.Leader(t).Restart(t)
//	c.AwaitReady(t)
//
// A suite that starts agents in namespaces or under faults uses Cluster.Define and Member.Launch.
// Run starts any other process, and Until and Await wait for it.
//
// Agents of different tests never meet, because each has its own directory and address.
// Nothing is left behind: an agent ends with its test. If the process of the tests ends
// in any other way, even by a crash, the agent is killed too.
//
// Each process that the package starts has goroutines, which end when it exits.
package devagent

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// readyWithin is how long an agent may take until it has a leader, which is the agent
// itself.
const readyWithin = time.Minute

// Build builds the agent and the CLI into dir. root is the module's directory.
func Build(root, dir string) error {
	return errors.Join(
		build(root, filepath.Join(dir, "raftlock-sidecar"), "./cmd/sidecar"),
		build(root, filepath.Join(dir, "raftlock"), "./cmd/raftlock"),
	)
}

func build(root, out string, packages ...string) error {
	// Nobody debugs these programs, and they link faster without debug information.
	cmd := exec.Command("go", append([]string{"build", "-buildvcs=false", "-ldflags=-w", "-o", out}, packages...)...)
	cmd.Dir = root
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %v: %w\n%s", packages, err, text)
	}
	return nil
}

// programsVariable names the directory with the programs of this tree. "make test" sets it, so
// that they are linked once, and not for each package that runs them. It sets "none" for the tests that
// Go caches, because their results would outlive a change to the programs.
const programsVariable = "RAFTLOCK_PROGRAMS"

// Programs puts the agent and the CLI of this tree into dir. It builds them,
// unless somebody has done that already.
func Programs(root, dir string) error {
	made := os.Getenv(programsVariable)
	if made == "" {
		return Build(root, dir)
	}
	if made == "none" {
		return errors.New("a test of the first tier may not start the programs: call needs.Slow(t) first, or needs.SlowPackage(m) in TestMain")
	}
	return errors.Join(
		os.Symlink(filepath.Join(made, "raftlock-sidecar"), filepath.Join(dir, "raftlock-sidecar")),
		os.Symlink(filepath.Join(made, "raftlock"), filepath.Join(dir, "raftlock")),
	)
}

// Main puts the programs into a temporary directory, stores that directory in bin, and runs the
// tests. TestMain must exit with the status that Main returns.
//
// packages are further programs of this module, as paths from its root directory, such as
// "./examples/fencing". Each program is named after its directory.
func Main(m *testing.M, root string, bin *string, packages ...string) (status int) {
	dir, err := shortDir()
	if err == nil {
		defer func() { _ = os.RemoveAll(dir) }()
		*bin, err = dir, Programs(root, dir)
	}
	if err == nil && len(packages) > 0 {
		err = build(root, dir+string(filepath.Separator), packages...)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// An Agent is one running sidecar.
type Agent struct {
	// Bin is the directory with the programs. Home is the agent's home directory, so that its
	// state and its sockets have the same places in it as with "make run".
	Bin, Home string
	// Socket and AdminSocket are the paths of the agent's sockets. HTTP is the
	// host:port of its HTTP listener.
	Socket, AdminSocket, HTTP string
	// Client uses the application socket. It is closed when the agent's test or cluster ends.
	Client *raftlock.Client
}

// Start starts the agent in bin as "make run" does, with further flags. The agent runs
// until the test ends. Start returns when a shared lock could be taken and released.
func Start(t testing.TB, bin string, flags ...string) *Agent {
	t.Helper()
	home := TempDir(t)
	state := filepath.Join(home, ".local", "state", "raftlock-dev")
	a := &Agent{
		Bin: bin, Home: home, HTTP: OwnAddress() + ":7951",
		Socket: filepath.Join(state, "raftlock.sock"), AdminSocket: filepath.Join(state, "admin.sock"),
	}
	args := append([]string{"--dev", "--dev-dir", state, "--gossip-port", "0", "--peer-port", "0", "--http", a.HTTP}, flags...)
	Run(t, exec.Command(filepath.Join(bin, "raftlock-sidecar"), args...))
	var err error
	a.Client, err = raftlock.NewClient(raftlock.WithSocket(a.Socket), raftlock.WithGrace(0))
	Must(t, err)
	t.Cleanup(func() { _ = a.Client.Close() })
	Until(t, readyWithin, "the agent grants a lock", func() error {
		if out, err := a.Command("raftlock", "run", "--wait", readyWithin.String(), "--shared", "ready", "--", "true").CombinedOutput(); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
	return a
}

// TempDir is like t.TempDir, but its path is short enough for the sockets in it.
func TempDir(t testing.TB) string {
	t.Helper()
	dir, err := shortDir()
	Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func shortDir() (string, error) { return os.MkdirTemp("", "rl") }

// Env returns the environment of a user of this agent, with the programs on the PATH.
func (a *Agent) Env() []string {
	return append(os.Environ(),
		"PATH="+a.Bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"RAFTLOCK_SOCKET="+a.Socket, "RAFTLOCK_ADMIN_SOCKET="+a.AdminSocket)
}

// Command returns a command for a program in Bin, with the environment of Env.
func (a *Agent) Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(a.Bin, name), args...)
	cmd.Env = a.Env()
	return cmd
}

var agents atomic.Uint32

// OwnAddress returns a loopback address that no other process uses. Searching for a free
// port on 127.0.0.1 would not do: another process could take the port before the agent
// does.
func OwnAddress() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 1+agents.Add(1)%200, pid>>8&0xff, pid&0xff)
}
