//go:build stepwise

package lines

import (
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Stepwise runs a connection one step at a time, for tests/sim/promise.
type Stepwise struct{ *conn }

// NewStepwise returns a connection without a socket.
func NewStepwise(clock func() time.Duration) Stepwise {
	return Stepwise{newConn(nil, Config{Clock: clock, CountMemory: func(int) {}})}
}

// Take handles a line from the client.
func (c Stepwise) Take(line []byte) error {
	if c.closed {
		return nil
	}
	return c.take(line)
}

// Next is Recv, but returns nil instead of waiting.
func (c Stepwise) Next() *api.SessionRequest {
	if c.closed {
		return nil
	}
	return c.nextWithAcks()
}

// Written takes the lines for the client, and reports whether the connection ends after them.
func (c Stepwise) Written() (lines []byte, closed bool) {
	lines, c.unsent = c.unsent, nil
	return lines, c.closed
}
