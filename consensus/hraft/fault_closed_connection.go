package hraft

import (
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): an RPC to a healthy server fails on a stale pooled connection. A
// candidate can lose an election that way: after a leadership transfer, for example, nobody leads
// for seconds.
//
// When: the library keeps several connections to each server, and does not notice when one is
// closed: by a restart of the other server, by the kernel after a long silence, or by this agent,
// because the connection's key was deleted. So the next message on each of them fails. This can be
// days later, because appends do not use these connections.
//
// The repair: if the connection was closed, the message is sent again at once. Raft's messages
// are safe to repeat. appendSender keeps connections in the same way, so it needs the repair
// even if the library is fixed. A snapshot cannot be read twice, so it gets a new connection.
//
// Tests: TestMessagesToAServerThatRestarted, TestAppendToAServerThatRestarted,
// TestMessagesAfterIdleConnectionsWereClosed.

// connectionsMax is how many connections to each server are kept, of each kind: enough for a
// full pipeline and a heartbeat.
const connectionsMax = AppendsMax + 1

// onOpenConnection sends a message, and sends it again if the connection was closed.
func onOpenConnection(send func() error) error {
	err := send()
	for tries := 0; tries < connectionsMax && wasClosed(err); tries++ {
		err = send()
	}
	return err
}

// onNewConnection adds a suffix to an address, to force a new connection for a snapshot. The
// library's pool is keyed by address, and never keeps a snapshot's connection, so the lookup always
// misses. namedStream.Dial strips the suffix.
func onNewConnection(to raft.ServerAddress) raft.ServerAddress { return to + snapshotMark }

const snapshotMark = " (snapshot)"

// wasClosed reports whether an error says that the connection was closed.
func wasClosed(err error) bool {
	var decoding interface{ Cause() error } // the library's decoder wraps errors without Unwrap
	if errors.As(err, &decoding) {
		err = decoding.Cause()
	}
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, net.ErrClosed} {
		if errors.Is(err, closed) {
			return true
		}
	}
	return false
}
