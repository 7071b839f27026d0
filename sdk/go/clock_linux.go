//go:build !portable

package raftlock

import "golang.org/x/sys/unix"

const hostClockID = unix.CLOCK_BOOTTIME
