package processes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A cage can give a process a failing disk, and a wall clock of its own. When the process
// writes, syncs or reads the wall clock, the kernel first asks the cage what to do
// (seccomp's user notification). This works for programs in every language.
type cage struct {
	// broken makes syncs, and writes at an offset, fail with EIO.
	broken atomic.Bool
	// frozen makes them wait.
	frozen atomic.Bool
	// delay makes each of them wait that many nanoseconds.
	delay atomic.Int64
	// realClock leaves the wall clock alone, which makes the process much faster.
	realClock bool
	// shift is added to the wall clock, in nanoseconds.
	shift atomic.Int64
}

// A process in a cage reads another wall clock, and its syncs fail.
func TestCage(t *testing.T) {
	if !cageable {
		return // on this machine no test uses a cage
	}
	in := func(c *cage, s spawn) string {
		s.log, s.cage = filepath.Join(t.TempDir(), "log"), c
		<-start(t, s).Done()
		text, err := os.ReadFile(s.log)
		must(t, err)
		return strings.TrimSpace(string(text))
	}
	dd, err := exec.LookPath("dd")
	must(t, err)
	date := spawn{path: self, part: partDate}
	sync := spawn{path: dd, args: []string{"if=/dev/zero", "of=" + runPath("synced"), "bs=1", "count=1", "conv=fsync", "status=none"}}
	c := &cage{}
	today := time.Now().UTC().Format(time.DateOnly)
	if got := in(c, date); got != today {
		t.Errorf("the date in a cage that changes nothing is %q", got)
	}
	if got := in(c, sync); got != "" {
		t.Errorf("a sync in such a cage: %s", got)
	}
	c.shift.Store(int64(-1000 * 24 * time.Hour))
	c.broken.Store(true)
	if got, want := in(c, date), time.Now().UTC().AddDate(0, 0, -1000).Format(time.DateOnly); got != want {
		t.Errorf("the date is %q, want %q", got, want)
	}
	if got := in(c, sync); !strings.Contains(got, "Input/output error") {
		t.Errorf("a sync on a broken disk: %q", got)
	}
}

// archPrctl is the number of arch_prctl on amd64. It is the first system call that a
// program makes there.
const archPrctl = 158

// cageable says whether cages work on this machine.
const cageable = runtime.GOARCH == "amd64"

// door is the file descriptor of the socket through which a caged process sends its
// seccomp listener to the test.
const door = 3

// cageMain puts this process into a cage. Then it replaces itself by the program that its
// arguments name.
func cageMain() int {
	runtime.LockOSThread() // the filter belongs to one thread, and exec keeps it only if that thread calls exec
	const (
		number, firstArgument = 0, 16 // offsets in struct seccomp_data
		notify, allow         = unix.SECCOMP_RET_USER_NOTIF, unix.SECCOMP_RET_ALLOW
	)
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	equal := func(value uint32, then, otherwise uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jt: then, Jf: otherwise}
	}
	answer := func(value uint32) unix.SockFilter { return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: value} }
	filter := []unix.SockFilter{
		load(number),
		equal(unix.SYS_PWRITE64, 6, 0),
		equal(unix.SYS_FSYNC, 5, 0),
		equal(unix.SYS_FDATASYNC, 4, 0),
		equal(archPrctl, 3, 0),
		equal(unix.SYS_CLOCK_GETTIME, 0, 3),
		load(firstArgument),
		equal(unix.CLOCK_REALTIME, 0, 1),
		answer(notify),
		answer(allow),
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return complain(err)
	}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return complain(fmt.Errorf("make a cage: %w", errno))
	}
	if err := unix.Sendmsg(door, []byte{0}, unix.UnixRights(int(listener)), nil, 0); err != nil {
		return complain(err)
	}
	_ = unix.Close(door)
	if err := os.Setenv(partEnv, os.Getenv(thenEnv)); err != nil {
		return complain(err)
	}
	return complain(unix.Exec(os.Args[1], os.Args[1:], os.Environ()))
}

// notice and verdict have the layout of struct seccomp_notif and struct seccomp_notif_resp.
type notice struct {
	id         uint64
	pid, flags uint32
	call       int32
	arch       uint32
	ip         uint64
	args       [6]uint64
}

type verdict struct {
	id    uint64
	value int64
	error int32
	flags uint32
}

// keep answers the kernel's questions about one process, until that process has ended.
func (c *cage) keep(door *os.File) error {
	listener, err := receive(door)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(listener) }()
	var delayed sync.WaitGroup
	defer delayed.Wait()
	var held []notice // they wait for the frozen disk
	for {
		for ; len(held) > 0 && !c.frozen.Load(); held = held[1:] {
			if err := c.answer(listener, held[0]); err != nil {
				return err
			}
		}
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, thawMillis); err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		if ready[0].Revents&unix.POLLHUP != 0 {
			return nil
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			continue
		}
		var n notice
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno {
		case 0:
		case unix.EINTR, unix.ENOENT: // the process that made the system call is gone
			continue
		default:
			return errno
		}
		writes := n.call != archPrctl && n.call != unix.SYS_CLOCK_GETTIME
		if delay := time.Duration(c.delay.Load()); writes && c.frozen.Load() {
			held = append(held, n)
		} else if writes && delay > 0 {
			delayed.Go(func() { pass(delay); _ = c.answer(listener, n) })
		} else if err := c.answer(listener, n); err != nil {
			return err
		}
	}
}

// thawMillis is how soon a cage notices that its disk is not frozen any more.
const thawMillis = 100

func (c *cage) answer(listener int, n notice) error {
	v := c.judge(n)
	v.id = n.id
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&v)))
	if errno != 0 && errno != unix.ENOENT {
		return errno
	}
	return nil
}

func receive(door *os.File) (listener int, err error) {
	defer func() { _ = door.Close() }()
	room := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(int(door.Fd()), make([]byte, 1), room, 0)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(room[:n])
	if err != nil || len(messages) != 1 {
		return 0, fmt.Errorf("%d listeners: %w", len(messages), err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return fds[0], nil
}

func (c *cage) judge(n notice) verdict {
	goOn := verdict{flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	switch n.call {
	case archPrctl:
		if c.realClock {
			break
		}
		if err := hideVDSO(n.pid); err != nil {
			complain(err)
		}
	case unix.SYS_CLOCK_GETTIME:
		now := unix.NsecToTimespec(time.Now().UnixNano() + c.shift.Load())
		var b [16]byte
		binary.NativeEndian.PutUint64(b[:], uint64(now.Sec))
		binary.NativeEndian.PutUint64(b[8:], uint64(now.Nsec))
		if err := poke(n.pid, b[:], int64(n.args[1])); err != nil {
			return goOn
		}
		return verdict{}
	default:
		if c.broken.Load() {
			return verdict{error: -int32(unix.EIO)}
		}
	}
	return goOn
}

func poke(pid uint32, b []byte, at int64) error {
	f, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	_, err = f.WriteAt(b, at)
	return err
}

// hideVDSO makes a starting program read its clocks by system calls, which the cage can
// answer. Normally a program reads them through the vDSO, which is faster. The kernel
// puts the vDSO's address on top of the program's stack, and hideVDSO removes it there.
func hideVDSO(pid uint32) error {
	text, err := statOf(int(pid), 25)
	if err != nil {
		return err
	}
	var top int64
	if _, err := fmt.Sscan(text, &top); err != nil {
		return err
	}
	f, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	stack := make([]byte, 32<<10)
	n, err := f.ReadAt(stack, top)
	word := func(i int) uint64 { return binary.NativeEndian.Uint64(stack[8*i:]) }
	const vdso, ignore, end = 33, 1, 0 // AT_SYSINFO_EHDR, AT_IGNORE, AT_NULL
	i := int(word(0)) + 2              // skip the number of arguments, the arguments, and a zero
	for ; 8*i+8 <= n && word(i) != 0; i++ {
	}
	for i++; 8*i+16 <= n && word(i) != end; i += 2 {
		if word(i) == vdso {
			var b [8]byte
			binary.NativeEndian.PutUint64(b[:], ignore)
			return poke(pid, b[:], top+8*int64(i))
		}
	}
	return fmt.Errorf("process %d has no vDSO to hide: %w", pid, err)
}

// doors makes a pair of connected sockets, one for the process and one for the cage.
func doors() (theirs, ours *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fds[0]), "theirs"), os.NewFile(uintptr(fds[1]), "ours"), nil
}
