//go:build linux

package sidecar

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// defaultSlack is Linux's default timer slack: the kernel may delay a timer by that much.
	defaultSlack = 50 * time.Microsecond
	// agentSlack matches the timer slack that the systemd unit sets.
	agentSlack = time.Millisecond
)

// Pin main to the initial thread until relaxTimers returns. An exec from another thread would lose the initial
// thread's attributes, such as PDEATHSIG.
func init() { runtime.LockOSThread() }

// relaxTimers raises the timer slack to agentSlack, unless somebody has set a different one. While the agent waits
// for its disk, Go's scheduler wakes up every 20 µs to look for work, and that takes a sixth of the agent's CPU time
// (docs/speed.md). Late timers break no guarantee, because deadlines are compared with the clock.
//
// Timer slack is per thread, and the scheduler's thread is already running. relaxTimers therefore sets this thread's
// slack and re-execs, so that all threads inherit it. A failure only costs CPU time.
//
// syscall.AllThreadsSyscall would avoid the exec, but hangs if the user's signal queue is full.
func relaxTimers() {
	defer runtime.UnlockOSThread()
	path, found := ownPath()
	if !found || timerSlack() != defaultSlack {
		return
	}
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(agentSlack), 0, 0, 0)
	if timerSlack() == agentSlack { // guards against an endless exec loop
		startAgain(path)
	}
}

// startAgain replaces this program with the one at path. It returns only if that fails.
func startAgain(path string) {
	// Go raises RLIMIT_NOFILE at startup, and even a failed Exec resets it. Restore the raised limit then.
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return
	}
	_ = syscall.Exec(path, os.Args, os.Environ())
	_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files)
}

// timerSlack returns this thread's timer slack, or 0 on error.
func timerSlack() time.Duration {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return 0
	}
	return time.Duration(slack)
}

// ownPath resolves os.Args[0], and reports whether that file is still the running executable. Another path, such as
// /proc/self/exe, would change the name that ps shows and pkill looks for.
func ownPath() (path string, found bool) {
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return "", false
	}
	named, namedErr := os.Stat(path)
	running, runningErr := os.Stat("/proc/self/exe")
	return path, namedErr == nil && runningErr == nil && os.SameFile(named, running)
}
