//go:build linux || darwin

package runner

import (
	"slices"
	"syscall"
)

var (
	// ending lists the signals that are meant to end a job.
	ending = []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}
	// messages lists the termination signals, plus SIGUSR1 and SIGUSR2.
	messages = append([]syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2}, ending...)
)

// ends reports whether a signal is meant to end a job, or the wait for the lock.
func ends(s syscall.Signal) bool { return slices.Contains(ending, s) }

// isUserSignal reports whether a signal means what the command makes of it. It kills a process that does not handle it.
func isUserSignal(s syscall.Signal) bool { return s == syscall.SIGUSR1 || s == syscall.SIGUSR2 }

// signalsMax is how many signals can wait to be handled. If there are more, some are
// lost. The kernel also merges equal signals.
const signalsMax = 32
