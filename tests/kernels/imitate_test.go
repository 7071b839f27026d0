//go:build linux

package kernels

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernel is a version of Linux: 510 is 5.10.
type kernel int

// The first versions with pidfd_open, SO_PEERPIDFD and pidfs.
const (
	pidfdOpen kernel = 503
	peerPidfd kernel = 605
	pidfs     kernel = 609
)

func (k kernel) String() string { return fmt.Sprintf("%d.%d", k/100, k%100) }

func parseKernel(release string) kernel {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor)
	return kernel(100*major + minor)
}

func thisKernel() kernel {
	var name unix.Utsname
	_ = unix.Uname(&name)
	return parseKernel(string(name.Release[:]))
}

// The places where an agent can run.
const (
	host    = "host"
	sidecar = "sidecar" // in a PID namespace of its own
	hidepid = "hidepid" // /proc hides the clients from it
)

// launch replaces this process by a program that runs in a place, on the imitation of a kernel.
// The caller has made the namespaces.
func launch(k kernel, place string, argv []string) error {
	runtime.LockOSThread() // capabilities and filters belong to a thread
	var err error
	switch place {
	case sidecar:
		err = unix.Mount("proc", "/proc", "proc", 0, "")
	case hidepid:
		err = errors.Join(unix.Mount("proc", "/proc", "proc", 0, "hidepid=2"), unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_SYS_PTRACE, 0, 0, 0))
	}
	if err == nil && k != thisKernel() {
		err = imitate(k)
	}
	if err != nil {
		return err
	}
	return syscall.Exec(argv[0], argv, os.Environ())
}

// imitate makes the system calls fail that k does not have, for this thread and what it starts.
func imitate(k kernel) error {
	const number, thirdArgument = 0, 32 // offsets in seccomp_data, little-endian
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	skipUnless := func(value uint32, skip uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jf: skip}
	}
	fail := func(errno syscall.Errno) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)}
	}
	filter := []unix.SockFilter{load(number)}
	if k < pidfs { // only fstatfs shows that a pidfd is on pidfs
		filter = append(filter, skipUnless(unix.SYS_FSTATFS, 1), fail(unix.ENOSYS))
	}
	if k < pidfdOpen {
		filter = append(filter, skipUnless(unix.SYS_PIDFD_OPEN, 1), fail(unix.ENOSYS), skipUnless(unix.SYS_PIDFD_SEND_SIGNAL, 1), fail(unix.ENOSYS))
	}
	if k < peerPidfd {
		filter = append(filter, skipUnless(unix.SYS_GETSOCKOPT, 3), load(thirdArgument), skipUnless(unix.SO_PEERPIDFD, 1), fail(unix.ENOPROTOOPT))
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return os.NewSyscallError("prctl PR_SET_SECCOMP", errno)
	}
	return nil
}
