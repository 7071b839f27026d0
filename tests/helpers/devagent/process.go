package devagent

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/child"
)

// A Process is a command with its children: a process group.
type Process struct {
	Cmd *exec.Cmd

	log      string // the file with its output, if this package keeps that
	ended    chan struct{}
	expected atomic.Bool // the test has caused its exit, or has waited for it
	kill     sync.Once
}

// Spawn starts cmd in a process group of its own. On Linux, cmd dies with this program, however that ends.
func Spawn(cmd *exec.Cmd) (*Process, error) {
	if err := child.Start(cmd); err != nil {
		return nil, err
	}
	p := &Process{Cmd: cmd, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		_ = cmd.Wait()
	}()
	return p, nil
}

// Run starts cmd with Spawn, and kills it when the test ends. It keeps the output for which cmd has no
// writer, and prints the end of that if the test fails.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := spawnLogged(Spawn, cmd, filepath.Join(t.TempDir(), "log"))
	Must(t, err)
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Logf("The log of %v ends with:\n%s", cmd.Args, tail(p.Log()))
		}
	})
	return p
}

// Output runs a command that has to succeed, and returns its standard output and error.
func Output(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

func spawnLogged(spawn func(*exec.Cmd) (*Process, error), cmd *exec.Cmd, path string) (*Process, error) {
	log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = log
	}
	p, err := spawn(cmd)
	if err == nil {
		p.log = path
	}
	return p, err
}

// Log returns what a process of Run has printed, or a Member since its first start.
func (p *Process) Log() string {
	if p == nil {
		return ""
	}
	text, _ := os.ReadFile(p.log) // without the file there is nothing to show
	return string(text)
}

// Signal sends a signal to the whole group.
func (p *Process) Signal(signal syscall.Signal) {
	if signal == syscall.SIGKILL && p.Running() {
		p.expected.Store(true)
	}
	_ = syscall.Kill(-p.PID(), signal)
}

// Kill kills the whole group, and waits for the command's exit. It does nothing the second time, or if p is nil.
func (p *Process) Kill() {
	if p != nil {
		p.kill.Do(func() { p.Signal(syscall.SIGKILL) })
		<-p.ended
	}
}

// Stop sends a signal that ends the command, but not to its children, and waits for its exit.
func (p *Process) Stop(signal syscall.Signal) {
	if p.Cmd.Process.Signal(signal) == nil {
		p.expected.Store(true)
	}
	<-p.ended
}

// Exits waits for the command's exit, and reports whether that has come in time.
func (p *Process) Exits(within time.Duration) bool {
	p.expected.Store(true)
	select {
	case <-p.ended:
		return true
	case <-time.After(within):
		return false
	}
}

// Done is closed when the command has exited, and its ProcessState is set.
func (p *Process) Done() <-chan struct{} { return p.ended }

// PID returns the id of the command's own process.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Running reports whether the command has started and not exited. A paused one counts.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// EndedByItself reports whether the command has exited without SIGKILL, Stop or Exits.
func (p *Process) EndedByItself() bool { return p != nil && !p.Running() && !p.expected.Load() }

// Suspend sends SIGSTOP to processes, but not to their children, and returns when they have stopped. It needs Linux.
func Suspend(t testing.TB, pids ...int) (resume func()) {
	t.Helper()
	send := func(signal syscall.Signal) {
		for _, pid := range pids {
			Must(t, syscall.Kill(pid, signal))
		}
	}
	send(syscall.SIGSTOP)
	for _, pid := range pids {
		Await(t, patience, fmt.Sprint("the stop of process ", pid), func() bool {
			stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			return strings.Contains(string(stat), ") T ")
		})
	}
	return func() { send(syscall.SIGCONT) }
}
