//go:build !linux || portable

package raftlock

import "net"

// withPidfd changes nothing: only Linux has pidfds.
func withPidfd(c net.Conn) net.Conn { return c }
