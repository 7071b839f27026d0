package hraft

import (
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a minority can commit entries.
//
// When: a server now has the address that another one had. The library calls addresses,
// and does not check who answers. So it counts this server's answers twice: for itself,
// and for the server that the configuration still expects at the address.
//
// The repair: each connection names the server that it is meant for (Stream.Dial), and
// any other server refuses it.
//
// Tests: TestMuxRefusesAnotherServers in package link, TestStoryAddressReusedCommits in
// package sim.

// Stream is one kind of Raft's connections on the peer port. Its Accept fails only when it is closed.
type Stream interface {
	net.Listener
	// Dial connects to the given server at addr. If another server answers there, it must
	// refuse the connection.
	Dial(server raft.ServerID, addr string, timeout time.Duration) (net.Conn, error)
}

// namedStream adapts a Stream to the library, which knows only addresses. The address
// that the library gets has both the server's id and the real address (see serverAt). So
// the library's pool of connections, which looks them up by address, never uses a
// connection to one server for another.
type namedStream struct{ Stream }

const idEnd = "@"

func serverAt(id raft.ServerID, addr string) raft.ServerAddress {
	return raft.ServerAddress(string(id) + idEnd + addr)
}

// Dial implements raft.StreamLayer.
func (s namedStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, addr, _ := strings.Cut(strings.TrimSuffix(string(to), snapshotMark), idEnd)
	return s.Stream.Dial(raft.ServerID(id), addr, timeout)
}
