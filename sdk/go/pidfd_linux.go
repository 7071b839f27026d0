//go:build !portable

package raftlock

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// withPidfd makes the first write of a connection carry a pidfd of this process. Before Linux 6.5,
// that is how an agent in another container learns of this process's exit. Agents that do not need
// the pidfd never receive it.
func withPidfd(c net.Conn) net.Conn {
	if u, ok := c.(*net.UnixConn); ok {
		return &pidfdConn{Conn: c, first: u}
	}
	return c
}

// pidfdConn sends a pidfd with its first write. It does not support concurrent writes; gRPC makes
// none.
type pidfdConn struct {
	net.Conn
	first *net.UnixConn // nil after the first write
}

// Write implements net.Conn. If the pidfd cannot be opened or sent, the bytes are sent without it.
func (c *pidfdConn) Write(p []byte) (int, error) {
	sent := 0
	if u := c.first; u != nil && len(p) > 0 {
		c.first = nil
		if pidfd, err := unix.PidfdOpen(os.Getpid(), 0); err == nil {
			if n, _, err := u.WriteMsgUnix(p, unix.UnixRights(pidfd), nil); err == nil {
				sent = n
			}
			_ = unix.Close(pidfd)
		}
		if sent == len(p) {
			return sent, nil
		}
	}
	n, err := c.Conn.Write(p[sent:])
	return sent + n, err
}
