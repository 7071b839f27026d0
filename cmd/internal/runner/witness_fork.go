//go:build linux && !portable

package runner

import (
	"os"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The witness is a fork of the runner that executes no program. A third start of this program would
// cost a fifth of a short job's CPU time, and six threads.
//
// The child has only the thread that forked, so it must never enter Go's runtime, whose locks other
// threads may have held. It runs one function that makes raw system calls, allocates nothing, and cannot
// grow its stack. All signals stay blocked in it, so no handler runs, and it reads them from a signalfd.

// witnessMemory has all that the child uses.
type witnessMemory struct {
	polled    [2]unix.PollFd // the socket to the runner, and the signalfd
	inherited []int          // all other descriptors
	argv      []byte         // the memory that ps shows as the command line
	name      [16]byte       // as PR_SET_NAME takes it
	root      [2]byte
	signal    unix.SignalfdSiginfo
	report    byte
}

// forkWitness starts a process that writes the number of each of these signals to line, until line's
// other end is closed.
func forkWitness(line int, signals []syscall.Signal) (pid int, err error) {
	var reported, all, before unix.Sigset_t
	const wordBits = 8 * int(unsafe.Sizeof(all.Val[0]))
	for _, s := range signals {
		reported.Val[int(s-1)/wordBits] |= 1 << (int(s-1) % wordBits)
	}
	source, err := unix.Signalfd(-1, &reported, unix.SFD_CLOEXEC|unix.SFD_NONBLOCK)
	if err != nil {
		return 0, os.NewSyscallError("signalfd", err)
	}
	defer unix.Close(source)
	m := &witnessMemory{
		polled: [2]unix.PollFd{{Fd: int32(line), Events: unix.POLLIN}, {Fd: int32(source), Events: unix.POLLIN}},
		argv:   commandLine(), root: [2]byte{'/'},
	}
	copy(m.name[:], witnessName)
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0, err
	}
	for _, entry := range open {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd != line && fd != source {
			m.inherited = append(m.inherited, fd)
		}
	}

	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &all, &before) // it fails only for wrong arguments
	child, errno := m.fork()
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)
	if errno != 0 {
		return 0, os.NewSyscallError("fork", errno)
	}
	return int(child), nil
}

// commandLine returns the memory in which the kernel has put the arguments. Go does not copy them.
// If somebody has replaced os.Args, it returns nothing.
func commandLine() []byte {
	first, size := unsafe.StringData(os.Args[0]), 0
	for _, arg := range os.Args {
		if arg != "" && uintptr(unsafe.Pointer(unsafe.StringData(arg))) != uintptr(unsafe.Pointer(first))+uintptr(size) {
			return nil
		}
		size += len(arg) + 1
	}
	if os.Args[0] == "" {
		return nil
	}
	return unsafe.Slice(first, size-1) // the last NUL stays
}

// fork returns only in the parent.
//
//go:nosplit
//go:norace
//go:nocheckptr
func (m *witnessMemory) fork() (uintptr, syscall.Errno) {
	flags, stack := uintptr(syscall.SIGCHLD), uintptr(0)
	if runtime.GOARCH == "s390x" {
		flags, stack = stack, flags
	}
	pid, _, errno := syscall.RawSyscall(unix.SYS_CLONE, flags, stack, 0)
	if pid != 0 || errno != 0 {
		return pid, errno
	}

	for i := range m.argv {
		m.argv[i] = 0
		if i < len(m.name) {
			m.argv[i] = m.name[i]
		}
	}
	_, _, _ = syscall.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_NAME, uintptr(unsafe.Pointer(&m.name)), 0)
	_, _, _ = syscall.RawSyscall(unix.SYS_CHDIR, uintptr(unsafe.Pointer(&m.root)), 0, 0)
	for _, fd := range m.inherited { // so that the caller's pipes reach EOF
		_, _, _ = syscall.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0)
	}
	line, source := uintptr(m.polled[0].Fd), uintptr(m.polled[1].Fd)
	for m.polled[0].Revents == 0 { // the runner never writes, so an event is its exit
		_, _, errno = syscall.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&m.polled)), uintptr(len(m.polled)), 0, 0, 0, 0)
		if errno != 0 && errno != syscall.EINTR {
			break
		}
		if _, _, errno = syscall.RawSyscall(unix.SYS_READ, source, uintptr(unsafe.Pointer(&m.signal)), unsafe.Sizeof(m.signal)); errno == 0 {
			m.report = byte(m.signal.Signo)
			_, _, _ = syscall.RawSyscall(unix.SYS_WRITE, line, uintptr(unsafe.Pointer(&m.report)), 1)
		}
	}
	for {
		_, _, _ = syscall.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
	}
}
