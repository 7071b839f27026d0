package hraft

import (
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a minority can commit entries.
//
// When: a server takes over another server's address. The library dials by address and does not
// check who answers, so it counts this server's acknowledgements for both.
//
// The repair: each connection names the server that it is meant for (Stream.Dial), and
// any other server refuses it.
//
// Tests: TestMuxRefusesAnotherServers in package link, TestStoryAddressReusedCommits in
// package sim.

// Stream accepts and dials one type of Raft connection on the peer port. Accept fails only after
// Close.
type Stream interface {
	net.Listener
	// Dial connects to the given server at addr. If another server answers there, it must
	// refuse the connection.
	Dial(server raft.ServerID, addr string, timeout time.Duration) (net.Conn, error)
}

// namedStream adapts a Stream to the library, which dials by address only. Addresses have the form
// id@address (see serverAt), so the library's pool never reuses one server's connection for
// another.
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
