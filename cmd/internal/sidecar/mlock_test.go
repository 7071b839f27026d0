//go:build linux && !portable

package sidecar

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/needs"
)

func TestOnlyTheProgramsFileIsLocked(t *testing.T) {
	const maps = `00400000-01165000 r-xp 00000000 fe:00 77    /usr/bin/a program (deleted)
01170000-021b3000 r--p 00d65000 fe:00 77    /usr/bin/a program (deleted)
021b3000-0223d000 rw-p 01db3000 fe:00 77    /usr/bin/a program (deleted)
0223d000-04286000 rw-p 00000000 00:00 0
70000000-70400000 rw-p 00000000 00:00 0     [anon: Go: heap]
71000000-71008000 r--s 00000000 fe:01 77    /var/lib/raftlock/raft/raft.db
72000000-72008000 r--p 00000000 fe:00 78    /usr/bin/a program
`
	want := []mapping{{0x400000, 0xd65000}, {0x1170000, 0x1043000}, {0x21b3000, 0x8a000}}
	if got := mappingsOfFileAt(maps, 0x500000); !slices.Equal(got, want) {
		t.Errorf("the program is at %x, want %x", got, want)
	}
	if got := mappingsOfFileAt(maps, 0x70000000); got != nil {
		t.Errorf("anonymous memory counts as a file: %x", got)
	}
}

// lockedBytes returns how much memory a process has locked.
func lockedBytes(t *testing.T, pid int) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	mustWork(t, err)
	match := regexp.MustCompile(`VmLck:\s+(\d+) kB`).FindSubmatch(status)
	if match == nil {
		needs.LeaveOut(t, "a kernel that reports locked memory")
	}
	kB, err := strconv.Atoi(string(match[1]))
	mustWork(t, err)
	return kB << 10
}

func TestARefusalLeavesNothingLocked(t *testing.T) {
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANON)
	mustWork(t, err)
	defer func() { _ = unix.Munmap(page) }()
	mapped, unmapped := mapping{uintptr(unsafe.Pointer(&page[0])), uintptr(len(page))}, mapping{0, 1}
	err = mlockAll([]mapping{mapped, unmapped})
	if locked := lockedBytes(t, os.Getpid()); err == nil || locked != 0 {
		t.Errorf("%d bytes are locked after the error %v", locked, err)
	}
}

// lockingAgent starts an agent as systemd does, after a shell command that can set its limits. It returns the line
// that the agent logs about its program, and how much it has locked.
func lockingAgent(t *testing.T, setUp string) (line string, locked int) {
	t.Helper()
	dir, err := os.MkdirTemp("", "rl") // a socket's path must be short
	mustWork(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	notify, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	mustWork(t, err)
	defer func() { _ = notify.Close() }()
	log, err := os.Create(filepath.Join(dir, "log"))
	mustWork(t, err)
	defer func() { _ = log.Close() }()
	a := startThrough(t, []string{"sh", "-c", setUp + ` "$@"`, "sh"}, log, log,
		[]string{"NOTIFY_SOCKET=" + notify.LocalAddr().String()}, "--log-level", "info")
	defer a.stops()
	for began := time.Now(); line == ""; time.Sleep(10 * time.Millisecond) {
		text, err := os.ReadFile(log.Name())
		mustWork(t, err)
		line = regexp.MustCompile(`.* in memory.*\n`).FindString(string(text))
		if time.Since(began) > inTime {
			t.Fatalf("the log says nothing of locked memory:\n%s", text)
		}
	}
	return line, lockedBytes(t, a.cmd.Process.Pid)
}

// needsToLock leaves the test out unless this process may lock any amount of memory.
func needsToLock(t *testing.T) {
	t.Helper()
	needs.Slow(t)
	var capabilities [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &capabilities[0])
	if err != nil || capabilities[0].Effective&(1<<unix.CAP_IPC_LOCK) == 0 {
		needs.LeaveOut(t, "root with CAP_IPC_LOCK")
	}
}

func TestProgramIsLockedIfTheKernelAllows(t *testing.T) {
	needsToLock(t)
	needs.Programs(t, "setpriv")
	for name, c := range map[string]struct {
		setUp, says string
		locks       bool
	}{
		"allowed":         {"exec", "locked the program", true},
		"turned off":      {"ulimit -l 0 && exec", "LimitMEMLOCK is 0", false},
		"too low a limit": {"ulimit -l 64 && exec setpriv --bounding-set=-ipc_lock", "the unit needs LimitMEMLOCK=64M", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			line, locked := lockingAgent(t, c.setUp)
			if !strings.Contains(line, c.says) || (locked > 0) != c.locks || c.locks && !strings.Contains(line, fmt.Sprint("bytes=", locked)) {
				t.Errorf("%d bytes are locked, and the log says %s", locked, line)
			}
		})
	}
}

// limitedCgroup makes a cgroup with a memory limit, and returns the directory of a child that has none of its own.
func limitedCgroup(t *testing.T, limit int) string {
	t.Helper()
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	mustWork(t, err)
	// In v2, a cgroup with processes cannot limit its children, so the new one goes below the root.
	below, file := "/sys/fs/cgroup", "memory.max"
	if v1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(cgroups); v1 != nil {
		below, file = "/sys/fs/cgroup/memory"+string(v1[1]), "memory.limit_in_bytes"
	}
	parent, err := os.MkdirTemp(below, "raftlock-test")
	if err != nil {
		needs.LeaveOut(t, "the right to create cgroups")
	}
	child := filepath.Join(parent, "agent")
	mustWork(t, os.Mkdir(child, 0o755))
	t.Cleanup(func() { mustWork(t, errors.Join(os.Remove(child), os.Remove(parent))) })
	err = os.WriteFile(filepath.Join(parent, file), []byte(strconv.Itoa(limit)), 0o644)
	if err != nil {
		needs.LeaveOut(t, "the memory controller of cgroups")
	}
	return child
}

func TestProgramIsLockedUnlessTheCgroupIsSmall(t *testing.T) {
	needsToLock(t)
	for mebibytes, locks := range map[int]bool{255: false, 256: true} {
		t.Run(fmt.Sprint(mebibytes), func(t *testing.T) {
			line, locked := lockingAgent(t, fmt.Sprintf("echo $$ >'%s/cgroup.procs' && exec", limitedCgroup(t, mebibytes<<20)))
			if (locked > 0) != locks || !locks && !strings.Contains(line, "limit is 255 MiB") {
				t.Errorf("%d bytes are locked, and the log says %s", locked, line)
			}
		})
	}
}
