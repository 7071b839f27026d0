//go:build linux

package runner

import (
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

var (
	// ending lists the signals that are meant to end a job.
	ending = []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}
	// messages lists the ending signals, and those that a job may use for its own purposes.
	messages = append([]syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2}, ending...)
	// forwarded lists the signals that the runner passes on.
	forwarded = append([]syscall.Signal{syscall.SIGWINCH, syscall.SIGTSTP, syscall.SIGCONT}, messages...)
	// suspending lists the signals with which a terminal suspends a process group.
	suspending = []syscall.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}
)

// ends reports whether a signal is meant to end a job, or the wait for the lock.
func ends(s syscall.Signal) bool { return slices.Contains(ending, s) }

// signalsMax is how many signals can wait to be handled. If there are more, some are
// lost. The kernel also merges equal signals.
const signalsMax = 32

// catch catches signals, except those that were ignored when this process started. So signals
// that nohup ignores stay ignored, for the command too. The others have their default action in
// the programs that this process starts.
func catch(signals ...syscall.Signal) chan os.Signal {
	c := make(chan os.Signal, signalsMax)
	for _, s := range signals {
		// signal.Ignored does not know about the signals of job control.
		if sigaction(s, nil)[0] != ignoreAction {
			signal.Notify(c, s)
		}
	}
	return c
}

// action has room for the kernel's struct sigaction, which begins with the handler. The zero
// value is the default action.
type action [8]uintptr

const ignoreAction = 1 // SIG_IGN

// sigaction sets the action of a signal, unless next is nil, and returns the one that it had.
func sigaction(s syscall.Signal, next *action) (old action) {
	const maskBytes = 8
	// It fails only for a signal that does not exist or cannot be caught.
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&old)), maskBytes, 0, 0)
	return old
}

// raise does to this process what the signal does by default, which os/signal cannot do for a
// signal that it has caught. After SIGTSTP, raise returns when the process is continued.
func raise(s syscall.Signal) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	caught := sigaction(s, new(action))
	_ = unix.Tgkill(os.Getpid(), unix.Gettid(), s) // a thread can always signal itself
	sigaction(s, &caught)
}
