//go:build linux && !portable

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/sleep"
)

// Process is a handle to a process of this host, which need not be a child. It is safe against PID
// reuse.
type Process struct {
	// file is a pidfd or, if polled, the process's stat file in /proc. Neither can refer to another
	// process after PID reuse.
	file   *os.File
	polled bool
}

// statPoll is how often a process without a pidfd is checked.
const statPoll = 100 * time.Millisecond

// OpenProcess opens the process with this PID. To close the handle, call While and then the
// function that it returns.
func OpenProcess(id int) (*Process, error) {
	fd, err := unix.PidfdOpen(id, 0)
	if err == unix.ENOSYS || err == unix.EPERM { // before Linux 5.3, or under a seccomp filter
		stat, err := os.Open("/proc/" + strconv.Itoa(id) + "/stat")
		if err != nil {
			return nil, err
		}
		return &Process{file: stat, polled: true}, nil
	}
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that While can stop waiting
		_ = unix.Close(fd)
		return nil, err
	}
	return &Process{file: os.NewFile(uintptr(fd), "process")}, nil
}

// Identify returns what tells the process with this PID from those that have it on another host, in another
// PID namespace or at another time. It returns false if /proc does not show that.
func Identify(pid int) (identity string, ok bool) {
	boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, namespaceErr := os.Readlink("/proc/self/ns/pid")
	d, ok := readStat(strconv.Itoa(pid))
	return fmt.Sprintf("%s %s %d", boot, namespace, d.started), ok && bootErr == nil && namespaceErr == nil && procIsOurs()
}

// While returns a context that ends when the process has ended. The returned function closes the
// handle, cancels the context, and waits for the goroutine.
func (p *Process) While(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		if p.polled {
			p.pollStat(ctx)
			cancel()
		} else if raw, err := p.file.SyscallConn(); err == nil && raw.Read(hasEnded) == nil {
			cancel()
		}
	})
	return ctx, func() {
		cancel()
		_ = p.file.Close()
		watching.Wait()
	}
}

// pollStat returns when the process or ctx has ended.
func (p *Process) pollStat(ctx context.Context) {
	stat := make([]byte, 4096)
	for {
		n, err := p.file.ReadAt(stat, 0)
		if d, _ := parseStat(stat[:n]); d.exited || errors.Is(err, unix.ESRCH) {
			return
		}
		if !sleep.For(ctx, statPoll) {
			return
		}
	}
}

// hasEnded reports whether the process of a pidfd has ended. The pidfd is readable then.
func hasEnded(pidfd uintptr) bool {
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return n > 0
}
