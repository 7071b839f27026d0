//go:build linux

package runner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// job is the command's process and its descendants, as the warden sees them.
type job struct {
	*family
	pid    int
	group  int  // the caller's process group
	ended  bool // the command's own process was reaped
	status syscall.WaitStatus
}

// startJob starts the command in the caller's process group. This process (the warden) then calls
// setsid, so that terminal and job control signals no longer reach it. On failure, startJob returns
// the exit status to use.
func startJob(command, env []string) (*job, int, error) {
	program, err := lookup(command[0])
	if err != nil {
		return nil, statusOf(err), lookupError(command[0], err)
	}
	j := &job{group: unix.Getpgrp()}
	if j.family, err = newFamily(); err != nil {
		return nil, ExitNotRunnable, err
	}
	// Pin this goroutine to its thread permanently: the kernel sends Pdeathsig when the forking
	// thread exits, even if the process lives on.
	runtime.LockOSThread()
	attr := &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}}
	j.pid, err = syscall.ForkExec(program, command, attr)
	if err == syscall.ENOEXEC { // a script without "#!", which execvp(3) gives to the shell
		j.pid, err = syscall.ForkExec("/bin/sh", append([]string{"/bin/sh", program}, command[1:]...), attr)
	}
	if err != nil {
		return nil, statusOf(err), fmt.Errorf("%s: %w", program, err)
	}
	_, _ = unix.Setsid() // cannot fail: this process is not a process group leader
	return j, 0, nil
}

// reap collects the processes that have exited, and reports whether any descendant is left.
func (j *job) reap() bool {
	return reap(func(pid int, status syscall.WaitStatus) {
		if pid == j.pid && !j.ended {
			j.ended, j.status = true, status
		}
	})
}

// forward sends a signal that the runner received to the command, and to its descendants in the
// caller's process group. If sentToGroup is true, processes in that group already got the signal
// and are not sent it again.
func (j *job) forward(s syscall.Signal, sentToGroup bool) {
	if s == syscall.SIGTSTP && !sentToGroup {
		s = syscall.SIGSTOP // the kernel drops SIGTSTP where no shell has job control, as under cron
	}
	var wake []syscall.Signal
	if ends(s) {
		wake = append(wake, syscall.SIGCONT) // a suspended process acts on a signal only when it is continued
	}
	all := append([]syscall.Signal{s}, wake...)
	if group, err := unix.Getpgid(j.pid); !j.ended && err == nil && group != j.group {
		for _, s := range all {
			_ = unix.Kill(j.pid, s) // no PID reuse: the command is not reaped yet
		}
	}
	if !sentToGroup {
		j.signal(j.inGroup, all...)
	} else if ends(s) {
		j.signal(j.inGroup, wake...)
	}
}

// exitCode returns the exit status as a shell would.
func (j *job) exitCode() int {
	if j.status.Signaled() {
		return ExitSignal + int(j.status.Signal())
	}
	return j.status.ExitStatus()
}

// lookup finds the program as a shell does, even if PATH is not set. It accepts a program
// in the current directory if PATH includes that directory.
func lookup(name string) (string, error) {
	if _, given := os.LookupEnv("PATH"); !given {
		_ = os.Setenv("PATH", "/usr/bin:/bin") // the default of execvp(3)
		defer func() { _ = os.Unsetenv("PATH") }()
	}
	program, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) {
		err = nil
	}
	return program, err
}

// lookupError explains why lookup has failed.
func lookupError(name string, err error) error {
	next := "check the command's name and PATH"
	switch {
	case statusOf(err) == ExitNotRunnable:
		next = "the command must be an executable file"
	case strings.ContainsAny(name, " |&;<>$"):
		next = fmt.Sprintf("to run a shell command line, write sh -c %q", name)
	}
	return fmt.Errorf("%s: %w; %s", name, errors.Unwrap(err), next) // an exec.Error repeats the name
}

// statusOf returns the exit status that shells use for a command that does not exist, or
// that cannot be executed.
func statusOf(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return ExitNotFound
	}
	return ExitNotRunnable
}
