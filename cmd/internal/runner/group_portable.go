//go:build darwin || (linux && portable)

package runner

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// group is the command's process group.
type group struct {
	id      int  // also the PID of the command
	ended   bool // the command's own process was reaped
	status  syscall.WaitStatus
	changes chan os.Signal // receives SIGCHLD and SIGTSTP
	// wantsTerminal is true while the group is suspended because it used the terminal.
	wantsTerminal bool
	// terminated is true once the whole group has got SIGTERM. othersDue is true if terminate has signalled
	// only the command, so that the others get SIGTERM when it has ended.
	terminated, othersDue bool
}

// startGroup starts the command in a new process group. On failure, it returns the exit status to use.
func startGroup(command, env []string) (*group, int, error) {
	program, err := lookup(command[0])
	if err != nil {
		return nil, statusOf(err), lookupError(command[0], err)
	}
	g := &group{changes: make(chan os.Signal, 1)}
	// Catch Ctrl-Z: if it suspended this process, the command would run on without renewals.
	signal.Notify(g.changes, syscall.SIGCHLD, syscall.SIGTSTP)
	attr := &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setpgid: true}}
	err = execute(program, command, func(program string, argv []string) (err error) {
		g.id, err = syscall.ForkExec(program, argv, attr)
		return err
	})
	if err != nil {
		return nil, statusOf(err), startError(program, err)
	}
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU) // only now, or the command would ignore them too
	return g, 0, nil
}

// runs reports whether any process of the group is left. It reaps the command, and keeps it from
// staying suspended: a command that uses the terminal gets it, and Ctrl-Z is undone.
func (g *group) runs() bool {
	var status syscall.WaitStatus
	if !g.ended {
		switch pid, _ := syscall.Wait4(g.id, &status, syscall.WNOHANG|syscall.WUNTRACED, nil); {
		case pid != g.id:
		case status.Exited() || status.Signaled():
			g.ended, g.status = true, status
		case status.StopSignal() == syscall.SIGTSTP:
			g.signal(syscall.SIGCONT)
		case status.StopSignal() == syscall.SIGTTIN, status.StopSignal() == syscall.SIGTTOU:
			g.wantsTerminal = true
		}
	}
	if g.ended && g.othersDue && !g.terminated {
		g.forward(syscall.SIGTERM, false)
	}
	if g.wantsTerminal && passTerminal(syscall.Getpgrp(), g.id) {
		g.wantsTerminal = false
		g.signal(syscall.SIGCONT)
	}
	return !g.ended || syscall.Kill(-g.id, 0) == nil
}

// signal ignores errors: runs shows whether a process is left.
func (g *group) signal(s syscall.Signal) { _ = syscall.Kill(-g.id, s) }

// forward passes on a signal that this process got: to the group, or only to the command.
func (g *group) forward(s syscall.Signal, onlyCommand bool) {
	if !onlyCommand {
		g.signal(s)
	} else if !g.ended {
		_ = syscall.Kill(g.id, s)
	}
	g.terminated = g.terminated || !onlyCommand && s == syscall.SIGTERM
	if ends(s) {
		g.signal(syscall.SIGCONT) // a suspended process acts on a signal only when it is continued
	}
}

// terminate sends SIGTERM to the group, or only to the command. What a command has left behind gets no second one.
func (g *group) terminate(onlyCommand bool) {
	if !g.ended || !g.terminated {
		g.othersDue = onlyCommand && !g.ended
		g.forward(syscall.SIGTERM, g.othersDue)
	}
}

// emptiesWithin waits until the group is empty, and returns false after the timeout.
func (g *group) emptiesWithin(timeout time.Duration) bool {
	for until := time.Now().Add(timeout); g.runs(); time.Sleep(min(exitPoll, time.Until(until))) {
		if !time.Now().Before(until) {
			return false
		}
	}
	return true
}

func (g *group) returnTerminal() { passTerminal(g.id, syscall.Getpgrp()) }

// passTerminal moves the terminal from one process group to another, if the first one has it.
func passTerminal(from, to int) bool {
	terminal, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(terminal)
	foreground, err := unix.IoctlGetInt(terminal, unix.TIOCGPGRP)
	return err == nil && foreground == from && unix.IoctlSetPointerInt(terminal, unix.TIOCSPGRP, to) == nil
}
