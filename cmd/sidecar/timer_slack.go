//go:build linux

package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// usualSlack is by how much Linux may delay the timers of a process if nobody has changed that.
	usualSlack = 50 * time.Microsecond
	// agentSlack is what the systemd unit sets too.
	agentSlack = time.Millisecond
)

// relaxTimers lets the kernel delay the agent's timers by up to agentSlack. While the agent waits for its disk, Go's
// scheduler wakes up every 20 µs to look for work, which takes a fifth of the agent's processor time. No promise
// depends on a timer that is on time: deadlines are compared with the clock.
//
// If the agent was started with another slack than the usual one, somebody has chosen it, and it stays.
func relaxTimers() {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(slack) != usualSlack {
		return
	}
	// Each thread has its own slack, and new threads inherit it. The call fails in a program that was built with cgo.
	// The agent is then only slower.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(agentSlack), 0)
}
