package devagent

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// A Process is a command with its children: a process group.
type Process struct {
	pid   int
	ended chan struct{}
	kill  sync.Once
}

// Spawn starts cmd in a process group of its own. On Linux, cmd dies with this program, however that ends.
func Spawn(cmd *exec.Cmd) (*Process, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	dieWithParent(cmd.SysProcAttr)
	started, ended := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(ended)
		// The kernel sends Pdeathsig when the thread that started cmd ends.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return &Process{pid: cmd.Process.Pid, ended: ended}, nil
}

// Signal sends a signal to the whole group.
func (p *Process) Signal(signal syscall.Signal) { _ = syscall.Kill(-p.pid, signal) }

// Kill kills the whole group, and waits for the command's exit. A second call does nothing.
func (p *Process) Kill() {
	p.kill.Do(func() { p.Signal(syscall.SIGKILL) })
	<-p.ended
}
