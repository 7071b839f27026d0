package devagent

import (
	"os/exec"
	"sync"
	"syscall"

	"github.com/raftlock/raftlock/internal/child"
)

// A Process is a command with its children: a process group.
type Process struct {
	pid   int
	ended chan struct{}
	kill  sync.Once
}

// Spawn starts cmd in a process group of its own. On Linux, cmd dies with this program, however that ends.
func Spawn(cmd *exec.Cmd) (*Process, error) {
	if err := child.Start(cmd); err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait()
	}()
	return &Process{pid: cmd.Process.Pid, ended: ended}, nil
}

// Signal sends a signal to the whole group.
func (p *Process) Signal(signal syscall.Signal) { _ = syscall.Kill(-p.pid, signal) }

// Kill kills the whole group, and waits for the command's exit. A second call does nothing.
func (p *Process) Kill() {
	p.kill.Do(func() { p.Signal(syscall.SIGKILL) })
	<-p.ended
}

// Done is closed when the command has exited, and its ProcessState is set.
func (p *Process) Done() <-chan struct{} { return p.ended }

// PID returns the id of the command's own process.
func (p *Process) PID() int { return p.pid }

func (p *Process) exited() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}
