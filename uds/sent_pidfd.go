//go:build linux && !portable

package uds

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// watchSentPidfd watches the peer's exit through a pidfd that the peer sends with its first bytes,
// if the kernel gave the agent no pidfd. The bytes stay unread. This works across PID namespaces
// from Linux 5.3 on.
//
// The pidfd is unverified, so it is not used to identify the peer. A client that sends another
// process's pidfd only changes when its own sessions end.
func (c *conn) watchSentPidfd(watching *exits) {
	if c.peer.exit != nil {
		return
	}
	fd, ok := c.peekDescriptor()
	if !ok {
		return
	}
	// Accept only a pidfd. Another descriptor could become readable, which would look like an exit.
	if kind, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd)); kind != "anon_inode:[pidfd]" {
		_ = unix.Close(fd)
		return
	}
	x, err := watching.watch(fd)
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		x.release()
	} else {
		c.peer.exit = x
	}
}

// peekDescriptor returns the first descriptor that comes with the next byte.
func (c *conn) peekDescriptor() (fd int, ok bool) {
	u, err := asUnixConn(c.Conn)
	if err != nil {
		return 0, false
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return 0, false
	}
	control, n := make([]byte, unix.CmsgLen(4)), 0 // room for exactly one; the kernel drops the others
	waited := raw.Read(func(socket uintptr) bool {
		_, n, _, _, err = unix.Recvmsg(int(socket), make([]byte, 1), control, unix.MSG_PEEK|unix.MSG_CMSG_CLOEXEC)
		return err != unix.EAGAIN
	})
	if waited != nil || err != nil {
		return 0, false
	}
	messages, _ := unix.ParseSocketControlMessage(control[:n])
	for _, m := range messages {
		if fds, _ := unix.ParseUnixRights(&m); len(fds) == 1 {
			return fds[0], true
		}
	}
	return 0, false
}
