//go:build unix

package link

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
)

// DialSelf connects to the listener of Links without the network. A leader's own applications must not
// depend on it: a NAT may not route the advertised address back, and the host may lose its address.
//
// The connection needs no authentication, because both ends are in this process. It is a pair of
// sockets, because net.Pipe has no buffer and would block each write until the other end reads.
func (m *Mux) DialSelf() (net.Conn, error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, fmt.Errorf("connect to this agent: %w", err)
	}
	client, server := os.NewFile(uintptr(ends[0]), "client"), os.NewFile(uintptr(ends[1]), "server")
	defer client.Close() // FileConn makes copies
	defer server.Close()
	dialled, err := net.FileConn(client)
	if err != nil {
		return nil, err
	}
	accepted, err := net.FileConn(server)
	if err != nil {
		return nil, errors.Join(err, dialled.Close())
	}
	m.links.enqueue(accepted)
	return dialled, nil
}
