//go:build linux && !portable

package runner

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// inheritedLine is the descriptor that startHolder passes to the background holder, whose standard
// streams are /dev/null.
const inheritedLine = 3

// These are the names of helpers in ps and in the agent's logs. They contain neither "raftlock" nor
// the command's name, so that pkill and pgrep do not take a helper for one of those.
const (
	wardenName = "lock-warden" // the agent knows it: see agent/local/session/audit.go
	holderName = "lock-holder"
)

// setProcessName replaces "exe", the name of a process that was started as /proc/self/exe.
func setProcessName(name string) {
	_ = os.WriteFile("/proc/self/comm", []byte(name), 0) // the name is only for display
}

// socketPair returns the two ends of a connection. Closing an end interrupts a read from it.
func socketPair() (near, far *os.File, err error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("create a Unix socket pair: %w", err)
	}
	return os.NewFile(uintptr(ends[0]), "near"), os.NewFile(uintptr(ends[1]), "far"), nil
}

// closeInherited closes inherited descriptors above inheritedLine, so that this process does not
// keep the caller's pipes from reaching EOF. It skips close-on-exec descriptors, which this process
// opened itself.
func closeInherited() error {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	for _, entry := range open {
		fd, err := strconv.Atoi(entry.Name())
		if err != nil || fd <= inheritedLine {
			continue
		}
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			_ = unix.Close(fd)
		}
	}
	return nil
}
