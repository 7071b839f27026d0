package load

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

var (
	// syncCalls are the system calls that write to the disk and wait for it.
	syncCalls = []string{"fsync", "fdatasync", "msync"}
	// writeCalls do the same if the file was opened with O_DSYNC or O_SYNC.
	writeCalls = []string{"write", "pwrite64"}
)

// syncCounter counts these calls, by the kernel's tracepoints. Flushes that the disk reports
// would be another measure, but it combines those of processes that wait at the same time, and
// counts those of other programs too.
type syncCounter struct {
	events []int // file descriptors
}

// errNotCounted: this user, or this kernel, cannot count system calls.
var errNotCounted = errors.New("system calls cannot be counted: it needs root and tracefs (mount -t tracefs tracefs /sys/kernel/tracing)")

// CanCountSyncs reports whether this user may count system calls on this host.
func CanCountSyncs() bool {
	c, err := countSyncs([]int{os.Getpid()})
	if err == nil {
		c.close()
	}
	return !errors.Is(err, errNotCounted)
}

func countSyncs(pids []int) (_ *syncCounter, err error) {
	c := &syncCounter{}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	for _, pid := range pids {
		filter, err := syncedFiles(pid)
		if err != nil {
			return nil, err
		}
		// A thread that is made later is counted with the thread that made it.
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
		if err != nil {
			return nil, err
		}
		for _, t := range threads {
			id, err := strconv.Atoi(filepath.Base(t))
			if err != nil {
				return nil, err
			}
			for _, call := range syncCalls {
				err = errors.Join(err, c.add(id, call, ""))
			}
			for _, call := range writeCalls {
				if filter != "" {
					err = errors.Join(err, c.add(id, call, filter))
				}
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

// syncedFiles returns a filter for the calls that write to files which the process has opened with O_DSYNC or O_SYNC,
// or "" if there are none.
func syncedFiles(pid int) (filter string, err error) {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
	if err != nil {
		return "", err
	}
	var found []string
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			continue // it was closed
		}
		if isSynced(string(text)) {
			found = append(found, "fd == "+filepath.Base(f))
		}
	}
	return strings.Join(found, " || "), nil
}

// isSynced reads a file of /proc/PID/fdinfo.
func isSynced(info string) bool {
	for line := range strings.Lines(info) {
		if text, ok := strings.CutPrefix(line, "flags:"); ok {
			flags, err := strconv.ParseUint(strings.TrimSpace(text), 8, 64)
			return err == nil && flags&unix.O_DSYNC != 0 // O_SYNC has this bit too
		}
	}
	return false
}

func (c *syncCounter) add(thread int, call, filter string) error {
	text, err := os.ReadFile("/sys/kernel/tracing/events/syscalls/sys_enter_" + call + "/id")
	if err != nil {
		return fmt.Errorf("%w: %w", errNotCounted, err)
	}
	event, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return err
	}
	fd, err := unix.PerfEventOpen(&unix.PerfEventAttr{
		Type: unix.PERF_TYPE_TRACEPOINT, Size: unix.PERF_ATTR_SIZE_VER0, Config: event, Bits: unix.PerfBitInherit,
	}, thread, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
	if errors.Is(err, unix.ESRCH) {
		return nil // the thread has ended
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNotCounted, err)
	}
	c.events = append(c.events, fd)
	if filter == "" {
		return nil
	}
	line, err := unix.BytePtrFromString(filter)
	if err != nil {
		return err
	}
	if _, _, no := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.PERF_EVENT_IOC_SET_FILTER, uintptr(unsafe.Pointer(line))); no != 0 {
		return fmt.Errorf("count only writes that are synced: %w", no)
	}
	return nil
}

func (c *syncCounter) count() (int, error) {
	if c == nil {
		return 0, nil
	}
	sum := 0
	for _, fd := range c.events {
		var value [8]byte
		if _, err := unix.Read(fd, value[:]); err != nil {
			return 0, fmt.Errorf("count system calls: %w", err)
		}
		sum += int(binary.NativeEndian.Uint64(value[:]))
	}
	return sum, nil
}

func (c *syncCounter) close() {
	if c == nil {
		return
	}
	for _, fd := range c.events {
		_ = unix.Close(fd)
	}
	c.events = nil
}
