//go:build darwin || (linux && portable)

package raftlock

import "golang.org/x/sys/unix"

// hostClockID is the clock of macOS that counts sleep.
const hostClockID = unix.CLOCK_MONOTONIC_RAW
