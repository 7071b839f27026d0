//go:build linux || darwin

package raftlock

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// hostClock returns a function that reads the clock which the agent reads too. Unlike Go's monotonic
// clock, it keeps running while the host is suspended.
func hostClock() (func() time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(hostClockID, &ts); err != nil {
		return nil, fmt.Errorf("%w: read the host's clock: %w", ErrClock, err)
	}
	return func() time.Duration {
		var ts unix.Timespec
		// The same call succeeded above, so it cannot fail.
		_ = unix.ClockGettime(hostClockID, &ts)
		return time.Duration(ts.Nano())
	}, nil
}
