//go:build linux && !portable

package uds

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file has what only Linux offers. os_portable.go does without it.

const portable = false

const clockID = unix.CLOCK_BOOTTIME

// pathBytesMax is the length of the longest socket path that the kernel accepts.
const pathBytesMax = 107

// restrict lets only this user connect to a socket that is yet to be bound.
func restrict(socket int) error { return unix.Fchmod(socket, 0o600) }

// bindable returns an alias of path that fits in sockaddr_un. The temporary name can exceed that
// limit even if the final path does not. The alias then uses the directory's descriptor in
// /proc/self/fd, which done closes.
func bindable(path string) (name string, done func(), err error) {
	if len(path) <= pathBytesMax {
		return path, func() {}, nil
	}
	dir, err := os.OpenFile(filepath.Dir(path), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return "", nil, err
	}
	name = "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) + "/" + filepath.Base(path)
	return name, func() { _ = dir.Close() }, nil
}

func pidfdOpen(pid int) (int, error) { return unix.PidfdOpen(pid, 0) }

// peerPidfd opens a pidfd of the process that connected. Unlike pidfd_open, SO_PEERPIDFD is safe
// against PID reuse.
func peerPidfd(socket int) (int, error) {
	return unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_PEERPIDFD)
}

func hasPeerPidfd() bool {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _, _ = unix.Close(pair[0]), unix.Close(pair[1]) }()
	fd, err := peerPidfd(pair[0])
	if err != nil {
		return false
	}
	_ = unix.Close(fd)
	return true
}

// onPidfs reports whether pidfds are on pidfs, where each process has an inode that is unique until
// the next boot. Before Linux 6.9, all pidfds shared one inode.
func onPidfs(pidfd int) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(pidfd, &fs) == nil && fs.Type == unix.PID_FS_MAGIC
}

// withoutPidfd describes a peer whose exit cannot be watched.
func (k *Kernel) withoutPidfd(p *Peer, _ *exits) (err error) {
	p.Command, p.StartTicks, err = k.readStat(p.PID)
	return err
}

// mirrorsCredentials reports whether the kernel names this process as the peer of a socket that has
// none.
func mirrorsCredentials() bool {
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true // to distrust is safe
	}
	defer func() { _ = unix.Close(socket) }()
	var p Peer
	return p.readCredentials(socket) == nil && int(p.PID) == os.Getpid()
}

// groupsOf returns all groups that the process had when it connected.
func groupsOf(socket int, primary uint32) ([]uint32, error) {
	raw := make([]byte, 4*64)
	for {
		size := uint32(len(raw))
		_, _, err := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(socket), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&raw[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch {
		case errors.Is(err, unix.ERANGE) && int(size) > len(raw):
			raw = make([]byte, size) // the kernel says how much it needs
			continue
		case err != 0:
			return nil, os.NewSyscallError("getsockopt SO_PEERGROUPS", err)
		}
		groups := []uint32{primary}
		for one := range size / 4 {
			groups = append(groups, binary.NativeEndian.Uint32(raw[4*one:]))
		}
		return groups, nil
	}
}
