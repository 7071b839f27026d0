//go:build linux && !portable

package sidecar

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// mlockCgroupMin is the lowest memory limit under which the agent locks its program. Under a lower one, the locked
// pages could get an agent OOM-killed that fits without them.
const mlockCgroupMin = 256 << 20

// keepInMemory locks the program's file in memory, and logs the result. It may have to read the whole file first.
//
// When memory is short, Linux evicts a program's code like any cached file, even without swap. The agent then waits
// for the disk at every few instructions, for long enough that its host loses its locks. The heap and raft.db are not
// locked, because nothing bounds their size.
func keepInMemory(log *slog.Logger) {
	size, err := mlockProgram()
	if err != nil {
		log.Info("the program is not locked in memory, so a lack of memory can pause this agent", "error", err)
		return
	}
	log.Info("locked the program in memory", "bytes", size)
}

func mlockProgram() (size uintptr, err error) {
	var allowed unix.Rlimit
	err = unix.Getrlimit(unix.RLIMIT_MEMLOCK, &allowed)
	if err != nil {
		return 0, fmt.Errorf("read LimitMEMLOCK: %w", err)
	}
	if allowed.Cur == 0 { // the kernel would ignore it for root
		return 0, errors.New("LimitMEMLOCK is 0")
	}
	limit, err := cgroupMemoryLimit(os.DirFS("/"))
	if err != nil {
		return 0, fmt.Errorf("read the cgroup's memory limit: %w", err)
	}
	if limit < mlockCgroupMin {
		return 0, fmt.Errorf("the cgroup's memory limit is %d MiB: raise it to %d MiB", limit>>20, mlockCgroupMin>>20)
	}
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	maps, err := self.ProcMaps()
	if err != nil {
		return 0, err
	}
	program := mappingsOfFileAt(maps, reflect.ValueOf(mlockProgram).Pointer())
	if len(program) == 0 {
		return 0, errors.New("/proc/self/maps does not show the program's file")
	}
	return mlockWithin(allowed.Cur, program)
}

// mlockWithin locks the mappings if the limit on locked memory allows that, and returns their size.
func mlockWithin(limit uint64, program []mapping) (size uintptr, err error) {
	for _, m := range program {
		size += m.size
	}
	tooLow := uint64(size) > limit
	if tooLow && !mayExceedLimit() {
		return 0, limitError(limit, size)
	}
	err = mlockAll(program)
	switch {
	case err == nil:
		return size, nil
	case tooLow: // capabilities in a user namespace do not lift the limit
		return 0, limitError(limit, size)
	}
	return 0, fmt.Errorf("mlock of %d MiB: %w; the limit is high enough, so a container or a system call filter "+
		"may forbid it", size>>20, err)
}

// limitError cannot say who has set the limit: in a container, systemd lowers a unit's limit to the container's.
func limitError(limit uint64, size uintptr) error {
	return fmt.Errorf("the agent may lock %d KiB, and needs %d MiB: LimitMEMLOCK=64M allows that, "+
		"unless a container has a lower limit", limit>>10, size>>20)
}

// mayExceedLimit reports whether this process has CAP_IPC_LOCK, and no system call filter. A filter such as
// SystemCallFilter=~@memlock kills the caller of mlock, so under any filter only a high limit counts as permission.
func mayExceedLimit() bool {
	status, _ := os.ReadFile("/proc/self/status") // without it, no capability is found
	var capabilities, filtered uint64
	for line := range strings.Lines(string(status)) {
		_, _ = fmt.Sscanf(line, "CapEff: %x", &capabilities)
		_, _ = fmt.Sscanf(line, "Seccomp: %d", &filtered)
	}
	return capabilities&(1<<unix.CAP_IPC_LOCK) != 0 && filtered == 0
}

// mapping is a range of this process's addresses.
type mapping struct{ start, size uintptr }

// mappingsOfFileAt returns all mappings of the file that is mapped at an address. It compares devices and
// inodes, because the file's name changes when an upgrade replaces it.
func mappingsOfFileAt(maps []*procfs.ProcMap, address uintptr) (found []mapping) {
	i := slices.IndexFunc(maps, func(m *procfs.ProcMap) bool { return m.StartAddr <= address && address < m.EndAddr })
	if i < 0 || maps[i].Inode == 0 {
		return nil
	}
	for _, m := range maps {
		if m.Dev == maps[i].Dev && m.Inode == maps[i].Inode {
			found = append(found, mapping{m.StartAddr, m.EndAddr - m.StartAddr})
		}
	}
	return found
}

// mlockAll locks all of the mappings, or none. A part of the program would cost memory, and prevent no pause.
func mlockAll(mappings []mapping) error {
	for _, m := range mappings {
		_, _, errno := unix.Syscall(unix.SYS_MLOCK, m.start, m.size, 0)
		if errno == 0 {
			continue
		}
		for _, m := range mappings { // even the call that failed may have locked some pages
			_, _, _ = unix.Syscall(unix.SYS_MUNLOCK, m.start, m.size, 0)
		}
		return errno
	}
	return nil
}

// noMemoryLimit is the limit of a cgroup that has none.
const noMemoryLimit uint64 = math.MaxUint64

// cgroupMemoryLimit returns the lowest memory limit of this process's cgroup and its visible parents, in bytes.
// root is the root directory.
func cgroupMemoryLimit(root fs.FS) (uint64, error) {
	cgroups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without cgroups lacks the file
		return 0, err
	}
	lowest := noMemoryLimit
	for line := range strings.Lines(string(cgroups)) {
		for _, file := range memoryLimitFiles(strings.TrimSuffix(line, "\n")) {
			limit, err := readMemoryLimit(root, file)
			if err != nil {
				return 0, err
			}
			lowest = min(lowest, limit)
		}
	}
	return lowest, nil
}

// memoryLimitFiles returns the files that can limit the memory of the cgroup in a line of /proc/self/cgroup.
func memoryLimitFiles(line string) (files []string) {
	_, line, _ = strings.Cut(line, ":")
	controllers, cgroup, _ := strings.Cut(line, ":")
	var names []string
	switch {
	case controllers == "": // cgroups v2, which all but stops a process that cannot get below memory.high
		names = []string{"memory.max", "memory.high"}
	case slices.Contains(strings.Split(controllers, ","), "memory"):
		names = []string{"memory.limit_in_bytes"}
	}
	for dir := path.Join("/", cgroup); ; dir = path.Dir(dir) {
		for _, name := range names {
			files = append(files, path.Join("sys/fs/cgroup", controllers, dir, name))
		}
		if dir == "/" {
			return files
		}
	}
}

func readMemoryLimit(root fs.FS, file string) (uint64, error) {
	content, err := fs.ReadFile(root, file)
	value := strings.TrimSpace(string(content))
	if errors.Is(err, fs.ErrNotExist) || value == "max" {
		return noMemoryLimit, nil
	}
	if err != nil {
		return 0, err
	}
	limit, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/%s: %w", file, err)
	}
	return limit, nil
}
