//go:build linux && !portable

package runner

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

var (
	// forwarded lists the signals that the runner passes on.
	forwarded = append([]syscall.Signal{syscall.SIGWINCH, syscall.SIGTSTP, syscall.SIGCONT}, messages...)
	// suspending lists the signals with which a terminal suspends a process group.
	suspending = []syscall.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}
)

// catch returns a channel that receives the given signals. Signals ignored at startup, as under
// nohup, stay ignored here and in the command. Caught signals revert to their default action in
// child programs.
func catch(signals ...syscall.Signal) chan os.Signal {
	c := make(chan os.Signal, signalsMax)
	for _, s := range signals {
		if !isIgnored(s) {
			signal.Notify(c, s)
		}
	}
	return c
}

// isIgnored asks the kernel, because signal.Ignored does not track job control signals.
func isIgnored(s syscall.Signal) bool { return sigaction(s, nil)[0] == ignoreAction }

// action has room for the kernel's struct sigaction, which begins with the handler. The zero
// value is the default action.
type action [8]uintptr

const ignoreAction = 1 // SIG_IGN

// sigaction sets the action of a signal, unless next is nil, and returns the one that it had.
func sigaction(s syscall.Signal, next *action) (old action) {
	const maskBytes = 8
	// rt_sigaction fails only for a signal that does not exist or cannot be caught.
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&old)), maskBytes, 0, 0)
	return old
}

// suspend stops this process as SIGTSTP does by default, which os/signal cannot restore after catching
// it. It returns when the process is continued, or at once if continued returns true.
//
// The signal is pending while continued runs, and a SIGCONT discards it. So one that arrives after
// that check cannot leave this process stopped.
func suspend(continued func() bool) {
	const s = syscall.SIGTSTP
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var blocked, before unix.Sigset_t
	blocked.Val[0] = 1 << (s - 1)
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, &before) // it fails only for wrong arguments
	_ = unix.Tgkill(os.Getpid(), unix.Gettid(), s)             // a thread can always signal itself
	var next action
	if continued() {
		next[0] = ignoreAction // discards the pending signal
	}
	caught := sigaction(s, &next)
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)
	sigaction(s, &caught)
}
