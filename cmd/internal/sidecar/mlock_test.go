//go:build linux && !portable

package sidecar

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestOnlyTheProgramsFileIsLocked(t *testing.T) {
	maps := []*procfs.ProcMap{
		{StartAddr: 0x400000, EndAddr: 0x1165000, Dev: 1, Inode: 77, Pathname: "/usr/bin/program (deleted)"},
		{StartAddr: 0x1170000, EndAddr: 0x21b3000, Dev: 1, Inode: 77, Pathname: "/usr/bin/program (deleted)"},
		{StartAddr: 0x21b3000, EndAddr: 0x223d000, Dev: 1, Inode: 77, Pathname: "/usr/bin/program (deleted)"},
		{StartAddr: 0x70000000, EndAddr: 0x70400000, Pathname: "[anon: Go: heap]"},
		{StartAddr: 0x71000000, EndAddr: 0x71008000, Dev: 2, Inode: 77, Pathname: "/var/lib/raftlock/raft/raft.db"},
		{StartAddr: 0x72000000, EndAddr: 0x72008000, Dev: 1, Inode: 78, Pathname: "/usr/bin/program"},
	}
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

func TestARefusalWithinTheLimitDoesNotBlameIt(t *testing.T) {
	_, err := mlockWithin(64<<20, []mapping{{0, 1}})
	if err == nil || strings.Contains(err.Error(), "LimitMEMLOCK") {
		t.Errorf("got %v", err)
	}
}

// lockingAgent starts an agent as systemd does, after a shell command that can set its limits. It returns the line
// that the agent logs about its program, and how much it has locked.
func lockingAgent(t *testing.T, setUp string) (line string, locked int) {
	t.Helper()
	dir := fakeagent.SocketDir(t)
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
	if filtered, _ := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0); filtered != 0 {
		needs.LeaveOut(t, "no system call filter")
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
		"too low a limit": {"ulimit -l 64 && exec setpriv --bounding-set=-ipc_lock", "may lock 64 KiB", false},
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

// killAtMlock gives the processes that this goroutine starts a filter like SystemCallFilter=~@memlock. The
// goroutine's thread keeps the filter, and so ends with it.
func killAtMlock(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_MLOCK, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_KILL_PROCESS},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	mustWork(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Fatal(errno)
	}
}

// Such a unit has systemd's default limit, which is at most 8 MiB.
func TestAgentLivesUnderAUnitThatForbidsMlock(t *testing.T) {
	needsToLock(t)
	needs.Programs(t, "setpriv")
	for name, setUp := range map[string]string{
		"root":                 "ulimit -l 64 && exec",
		"without CAP_IPC_LOCK": "ulimit -l 64 && exec setpriv --bounding-set=-ipc_lock",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			killAtMlock(t)
			if line, locked := lockingAgent(t, setUp); locked > 0 || !strings.Contains(line, "may lock 64 KiB") {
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
	needs.Only(t, "agents")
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
