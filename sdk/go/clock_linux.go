package raftlock

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// hostClock returns a function that reads CLOCK_BOOTTIME. Unlike Go's monotonic clock,
// CLOCK_BOOTTIME keeps running while the host is suspended.
func hostClock() (func() time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		return nil, fmt.Errorf("read CLOCK_BOOTTIME: %w", err)
	}
	return func() time.Duration {
		var ts unix.Timespec
		// The same call succeeded above, so it cannot fail.
		_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts)
		return time.Duration(ts.Nano())
	}, nil
}
