// Package handshakelimit limits the number of connections that have not completed their handshake or
// authentication. The peer and gossip ports share a Gate, which makes new connections wait, and the tenants' port has
// another. The metrics port uses Conns, which closes the oldest, and so do the Unix sockets for the connections that
// they refuse.
// Package trust uses Conns for the handshakes that send large certificates.
package handshakelimit

import (
	"net"
	"sync"
)

// Conns is a bounded list of connections that are still in their handshake. The code that accepts a
// connection adds it, and removes it after the handshake. Its methods may be called from any
// goroutine.
type Conns struct {
	max int

	mu     sync.Mutex // guards the rest
	conns  []net.Conn // the oldest comes first
	closed bool
}

// New makes a list that has room for max connections.
func New(max int) *Conns { return &Conns{max: max} }

// Add adds a connection. If the list is full, Add closes the oldest connection, so that idle
// connections cannot lock out real clients. The goroutine that reads from the closed connection
// gets an error.
//
// After Close, Add closes the new connection and returns false.
func (c *Conns) Add(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		_ = conn.Close()
		return false
	}
	if len(c.conns) >= c.max {
		_ = c.conns[0].Close()
		c.conns = c.conns[1:]
	}
	c.conns = append(c.conns, conn)
	return true
}

// Remove removes a connection and leaves it open.
func (c *Conns) Remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, other := range c.conns {
		if other == conn {
			c.conns = append(c.conns[:i], c.conns[i+1:]...)
			return
		}
	}
}

// Close closes all connections in the list, and those that are added later.
func (c *Conns) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}
