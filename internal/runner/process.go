//go:build linux

package runner

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// Process is a process of this host, which need not be a child of this one. It never stands
// for a later process with the same id.
type Process struct{ pidfd *os.File }

// OpenProcess returns the process with this id. While must be called later, to free it.
func OpenProcess(id int) (*Process, error) {
	fd, err := unix.PidfdOpen(id, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that While can stop waiting
		_ = unix.Close(fd)
		return nil, err
	}
	return &Process{pidfd: os.NewFile(uintptr(fd), "process")}, nil
}

// While returns a context that ends when the process has ended. The returned function frees
// the process and the context, and waits for the goroutine.
func (p *Process) While(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		raw, err := p.pidfd.SyscallConn()
		if err != nil {
			return // closed
		}
		if raw.Read(hasEnded) == nil {
			cancel()
		}
	})
	return ctx, func() {
		_ = p.pidfd.Close()
		watching.Wait()
		cancel()
	}
}

// hasEnded reports whether the process of a pidfd has ended. The pidfd is readable then.
func hasEnded(pidfd uintptr) bool {
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return n > 0
}

// NameProcess returns a name for a process that no other process has, on any host and in any
// container: the same id can exist in several of them, and again after a restart.
func NameProcess(id int) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	space, err := os.Readlink("/proc/self/ns/pid") // such as "pid:[4026531836]"
	if err != nil {
		return "", err
	}
	process, ok := readStat(strconv.Itoa(id))
	if !ok {
		return "", fmt.Errorf("cannot read /proc/%d/stat", id)
	}
	host, err := os.Hostname()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256([]byte(string(boot) + space + strconv.FormatUint(process.started, 10)))
	return fmt.Sprintf("pid:%d@%s/%x", id, host, sum[:8]), nil
}

// absolute returns a path that other processes can use, which run in other folders.
func absolute(path string) string {
	whole, _ := filepath.Abs(path)
	return cmp.Or(whole, path)
}
