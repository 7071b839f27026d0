//go:build linux && !portable

package runner

import (
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// job is the command's process and its descendants, as the warden sees them.
type job struct {
	*family
	pid    int
	ended  bool // the command's own process was reaped
	status syscall.WaitStatus
	// orphanCodes tells with which exit statuses the other reaped processes have ended.
	orphanCodes [256]bool
	// hadLeftovers is true if other processes may have outlived the command.
	hadLeftovers bool
	// handlers tells which signals the command could have survived.
	handlers handlers
	// terminated has the processes that got the SIGTERM of the current stop. Some programs, such as
	// Terraform, take a second one as an order to quit without saving.
	terminated map[identity]bool
	// killDue returns when the job gets SIGKILL, unless the lock is renewed. A scan for other signals ends then.
	killDue func() time.Duration
}

// identity tells a process from later ones with its PID.
type identity struct {
	pid     int
	started uint64
}

// startJob starts the command in the caller's process group. This process (the warden) then calls
// setsid, so that terminal and job control signals no longer reach it. On failure, startJob returns
// the exit status to use. runner is the PID of raftlock run.
func startJob(cfg *Config, env []string, runner int, killDue func() time.Duration) (*job, int, error) {
	command := cfg.Command
	program, err := lookup(command[0])
	if err != nil {
		return nil, statusOf(err), lookupError(command[0], err)
	}
	j := &job{terminated: map[identity]bool{}, killDue: killDue}
	if j.family, err = newFamily(); err != nil {
		return nil, exitcode.NotRunnable, err
	}
	// Pin this goroutine to its thread permanently: the kernel sends Pdeathsig when the forking
	// thread exits, even if the process lives on.
	runtime.LockOSThread()
	attr := &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}}
	if namesProcess(env, runner) {
		program, command = cfg.Warden[0], append([]string{"raftlock", ExecCommand, strconv.Itoa(runner), program}, command...)
	}
	err = execute(program, command, func(program string, argv []string) (err error) {
		j.pid, err = syscall.ForkExec(program, argv, attr)
		return err
	})
	if err != nil {
		return nil, statusOf(err), startError(program, err)
	}
	j.command = j.pid
	_, _ = unix.Setsid() // cannot fail: this process is not a process group leader
	return j, 0, nil
}

// reap collects the processes that have exited, and reports whether any descendant is left.
func (j *job) reap() bool {
	if !j.ended {
		j.handlers.read(j.pid)
	}
	orphans := false
	left := reap(func(pid int, status syscall.WaitStatus) {
		if pid == j.pid && !j.ended {
			j.ended, j.status, j.command = true, status, 0
		} else {
			j.orphanCodes[uint8(exitCode(status))], orphans = true, true
		}
	})
	j.hadLeftovers = j.hadLeftovers || j.ended && (left || orphans)
	return left
}

// succeeded reports whether the command's own process has exited with 0.
func (j *job) succeeded() bool { return j.ended && exitCode(j.status) == 0 }

// choose returns the processes that chosen selects. All are found before any is signalled, so that a
// clean-up that the signal starts does not get it too.
func (j *job) choose(chosen func(descendant) bool) []descendant {
	return slices.DeleteFunc(j.members(j.killDue()), func(d descendant) bool { return !chosen(d) })
}

// signal sends signals to the chosen processes, and returns them.
func (j *job) signal(chosen func(descendant) bool, signals ...syscall.Signal) []descendant {
	members := j.choose(chosen)
	for _, d := range members {
		d.signal(signals...)
	}
	return members
}

// forward sends a signal that the runner received to the command, and to its descendants in the
// caller's process group. If sentToGroup is true, processes in that group already got the signal
// and are not sent it again. If single is true, the descendants get only job control signals.
// arrived is when this process learned of the signal.
func (j *job) forward(s syscall.Signal, sentToGroup, single bool, arrived time.Duration) {
	single = single && s != syscall.SIGTSTP && s != syscall.SIGCONT
	if s == syscall.SIGTSTP && !sentToGroup {
		s = syscall.SIGSTOP // the kernel drops SIGTSTP where no shell has job control, as under cron
	}
	var wake []syscall.Signal
	if ends(s) {
		wake = append(wake, syscall.SIGCONT) // a suspended process acts on a signal only when it is continued
	}
	all := append([]syscall.Signal{s}, wake...)
	if group, err := unix.Getpgid(j.pid); !j.ended && err == nil && (group != j.group || single && !sentToGroup) {
		for _, s := range all {
			_ = unix.Kill(j.pid, s) // no PID reuse: the command is not reaped yet
		}
	}
	var reached []descendant
	if !sentToGroup && !single {
		reached = j.signal(j.inGroup, all...)
	} else if ends(s) {
		reached = j.signal(j.inGroup, wake...)
	}
	if s == syscall.SIGTERM && (sentToGroup || !single) {
		for _, d := range reached {
			// A process that the job has started since, as for its clean-up, has missed the group's signal.
			if !sentToGroup || time.Duration(d.started)*clockTick < arrived-gatherFor {
				j.terminated[identity{d.pid, d.started}] = true
			}
		}
	}
}

// terminate sends SIGTERM to the chosen processes that have not had it, and returns all chosen ones. It
// skips the warden of a nested run, which would forward the signal to its job a second time.
func (j *job) terminate(chosen func(descendant) bool) []descendant {
	members := j.choose(chosen)
	for _, d := range members {
		if id := (identity{d.pid, d.started}); !j.terminated[id] && !d.isWarden() {
			j.terminated[id] = true
			d.signal(syscall.SIGTERM, syscall.SIGCONT) // a suspended process acts on a signal only when it is continued
		} else {
			d.signal(syscall.SIGCONT)
		}
	}
	return members
}

// terminateCommand sends SIGTERM to the command alone, which must not have been reaped.
func (j *job) terminateCommand() {
	_ = unix.Kill(j.pid, syscall.SIGTERM)
	j.signal(everybody, syscall.SIGCONT)
}
