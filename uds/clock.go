package uds

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Clock returns a function that reads CLOCK_BOOTTIME. All deadlines on this host use that clock,
// because it keeps running during a suspend, unlike Go's monotonic clock (design section 5). An
// error is permanent: the kernel has no CLOCK_BOOTTIME.
//
// On macOS it reads CLOCK_MONOTONIC_RAW, which has that property there.
//
// Two processes read the same time only if they are in the same time namespace.
func Clock() (func() time.Duration, error) {
	if _, err := bootTime(); err != nil {
		return nil, fmt.Errorf("read CLOCK_BOOTTIME: %w", err)
	}
	return func() time.Duration {
		now, err := bootTime()
		if err != nil {
			// This should never happen: the clock worked when Clock was called. Panic, because with a
			// guessed time the agent could treat a lost lock as held.
			panic(fmt.Sprintf("read CLOCK_BOOTTIME: %v", err))
		}
		return now
	}, nil
}

func bootTime() (time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(clockID, &ts); err != nil {
		return 0, err
	}
	return time.Duration(ts.Nano()), nil
}
