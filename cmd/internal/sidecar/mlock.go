//go:build linux && !portable

package sidecar

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"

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
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return 0, err
	}
	program := mappingsOfFileAt(string(maps), reflect.ValueOf(mlockProgram).Pointer())
	if len(program) == 0 {
		return 0, errors.New("/proc/self/maps does not show the program's file")
	}
	for _, m := range program {
		size += m.size
	}
	err = mlockAll(program)
	if err != nil {
		return 0, fmt.Errorf("mlock of %d MiB: %w; the unit needs LimitMEMLOCK=64M", size>>20, err)
	}
	return size, nil
}

// mapping is a range of this process's addresses.
type mapping struct{ start, size uintptr }

// mappingsOfFileAt returns all mappings of the file that is mapped at an address, from the text of /proc/self/maps.
// It compares devices and inodes, because the file's name changes when an upgrade replaces it.
func mappingsOfFileAt(maps string, address uintptr) []mapping {
	type file struct {
		device string
		inode  uint64
	}
	var wanted file
	byFile := map[file][]mapping{}
	for line := range strings.Lines(maps) {
		var start, end uintptr
		var mode, offset string
		var f file
		_, err := fmt.Sscanf(line, "%x-%x %s %s %s %d", &start, &end, &mode, &offset, &f.device, &f.inode)
		if err != nil || f.inode == 0 {
			continue
		}
		byFile[f] = append(byFile[f], mapping{start, end - start})
		if start <= address && address < end {
			wanted = f
		}
	}
	return byFile[wanted]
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
