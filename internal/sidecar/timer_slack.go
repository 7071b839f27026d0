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
	// agentSlack is the same as in the systemd unit.
	agentSlack = time.Millisecond
)

// This keeps main on the first thread until relaxTimers has returned. If another thread started the program again,
// it would lose what the parent has set for the first one, such as a signal for when the parent dies.
func init() { runtime.LockOSThread() }

// relaxTimers raises the timer slack to agentSlack, unless somebody has set a different one. While the agent waits
// for its disk, Go's scheduler wakes up every 20 µs to look for work, and that takes a sixth of the agent's CPU time
// (docs/speed.md). Late timers break no guarantee, because deadlines are compared with the clock.
//
// Each thread has its own slack, and the scheduler's thread runs already. So relaxTimers sets the slack of this thread
// and starts the program again in the same process, where all threads inherit it. If a step fails, the agent goes on
// and is only slower.
//
// syscall.AllThreadsSyscall would need no second start. But it hangs if the user's queue of signals is full.
func relaxTimers() {
	defer runtime.UnlockOSThread()
	path, found := ownPath()
	if !found || timerSlack() != defaultSlack {
		return
	}
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(agentSlack), 0, 0, 0)
	if timerSlack() == agentSlack { // otherwise the program would start again and again
		startAgain(path)
	}
}

// startAgain replaces this program with the one at path. It returns only if that fails.
func startAgain(path string) {
	// Go has raised the limit of open files. Exec lowers it again, also if it fails.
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

// ownPath returns the path by which this program was started, if that still leads to it. Another path, such as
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
