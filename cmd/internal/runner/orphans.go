//go:build linux && !portable

package runner

import (
	"context"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// reapOrphans collects the children that the runner did not start, until ctx ends. As PID 1 of a
// container, it adopts what probes and other exec sessions leave behind. exits receives SIGCHLD.
// Children for which awaited returns true are left to the goroutine that waits for them.
func reapOrphans(ctx context.Context, exits <-chan os.Signal, awaited func(pid int) bool) {
	for ctx.Err() == nil {
		var again <-chan time.Time
		if pid := firstZombie(); pid != 0 && awaited(pid) {
			again = time.After(exitPoll) // other zombies may be behind it
		} else if pid != 0 {
			_, _ = unix.Wait4(pid, nil, unix.WNOHANG|unix.WALL, nil)
			continue
		}
		select {
		case <-exits:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// firstZombie returns a child that has exited, without reaping it, or 0.
func firstZombie() int {
	var info struct { // the kernel's siginfo_t; unix.Siginfo does not show the PID
		_   [3]int32
		_   [0]uintptr // aligns the union that begins with the PID
		pid int32
		_   [128]byte
	}
	_ = unix.Waitid(unix.P_ALL, 0, (*unix.Siginfo)(unsafe.Pointer(&info)), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT|unix.WALL, nil)
	return int(info.pid)
}
