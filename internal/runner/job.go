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

// startJob starts the command in the caller's process group, and then takes this process out of
// that group and its login session. From then on nothing that the terminal or the shell does to
// the job hits the warden. If it fails, it returns the exit status.
func startJob(command, env []string) (*job, int, error) {
	program, err := lookup(command[0])
	if err != nil {
		return nil, statusOf(err), lookupError(command[0], err)
	}
	j := &job{group: unix.Getpgrp()}
	if j.family, err = newFamily(); err != nil {
		return nil, ExitNotRunnable, err
	}
	// The kernel sends Pdeathsig when the thread that forked ends, not when the process does. So
	// this goroutine keeps its thread for good.
	runtime.LockOSThread()
	attr := &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}}
	j.pid, err = syscall.ForkExec(program, command, attr)
	if err == syscall.ENOEXEC { // a script without "#!", which execvp(3) gives to the shell
		j.pid, err = syscall.ForkExec("/bin/sh", append([]string{"/bin/sh", program}, command[1:]...), attr)
	}
	if err != nil {
		return nil, statusOf(err), fmt.Errorf("%s: %w", program, err)
	}
	_, _ = unix.Setsid() // it fails only for the leader of a group, and the warden leads none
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

// forward passes on a signal that the runner got. It is meant for the command, and for those of
// its descendants that have stayed in the caller's process group. If it was sent to that whole
// group, they have it already.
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
			_ = unix.Kill(j.pid, s) // it is not reaped, so the id is still its own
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
