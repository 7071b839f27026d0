package load

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime returns the CPU time, user and system, that the processes have used.
func CPUTime(pids ...int) (sum time.Duration, err error) {
	for _, pid := range pids {
		var used unix.Timespec
		clock := int32(^pid<<3 | 2) // what clock_getcpuclockid(3) returns
		if err := unix.ClockGettime(clock, &used); err != nil {
			return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}
