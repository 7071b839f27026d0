package hraft

import (
	"errors"
	"io"
	"syscall"
)

// The fault (no upstream issue): a message fails although the other server runs. If this
// happens to a candidate, it can lose an election that it should win. For example, a leader
// stops and hands its leadership over, and then nobody leads for seconds.
//
// When: the library keeps up to three connections to each server, and does not notice when
// the other end closes one. So after a restart of the other server, the next message on each
// of them fails.
//
// The repair: if the other end has closed the connection, the message is sent again at once.
// Raft's messages are safe to repeat. appendSender keeps connections in the same way, so it needs
// the repair even if the library is fixed.
//
// Tests: TestMessagesToAServerThatRestarted, TestAppendToAServerThatRestarted.

// connectionsMax is how many connections to each server are kept, of each kind.
const connectionsMax = 3

// onOpenConnection sends a message, and sends it again if the other end had closed the
// connection.
func onOpenConnection(send func() error) error {
	err := send()
	for tries := 0; tries < connectionsMax && wasClosed(err); tries++ {
		err = send()
	}
	return err
}

// wasClosed reports whether an error says that the other end has closed the connection.
func wasClosed(err error) bool {
	var decoding interface{ Cause() error } // the library's decoder hides the reason in it
	if errors.As(err, &decoding) {
		err = decoding.Cause()
	}
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, closed) {
			return true
		}
	}
	return false
}
