package limit

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
)

// lineBytes is net/http's memory overhead for one header line, in addition to its text.
const lineBytes = 128

// HTTP counts the memory of the requests and answers of s, and returns the listener that s must
// serve in place of l. It wraps s.ConnContext and s.ConnState, so set those first.
func (m *Memory) HTTP(s *http.Server, l net.Listener, identity func(net.Conn) string) net.Listener {
	connContext, connState := s.ConnContext, s.ConnState
	s.ConnContext = func(ctx context.Context, n net.Conn) context.Context {
		c := n.(*httpConn)
		if connContext != nil {
			ctx = connContext(ctx, c.Conn)
		}
		return c.account.Context(ctx)
	}
	s.ConnState = func(n net.Conn, state http.ConnState) {
		c := n.(*httpConn)
		if state == http.StateIdle {
			c.account.Add(-int(c.request.Swap(0)))
		}
		if connState != nil {
			connState(c.Conn, state)
		}
	}
	return httpListener{l, m, identity}
}

type httpListener struct {
	net.Listener
	memory   *Memory
	identity func(net.Conn) string
}

// Accept implements net.Listener.
func (l httpListener) Accept() (net.Conn, error) {
	n, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &httpConn{Conn: n, account: l.memory.Open(l.identity(n), func(string) { _ = n.Close() })}, nil
}

// httpConn counts the memory of a request until it is answered, and of an answer while it is being
// written.
type httpConn struct {
	net.Conn
	account *Account
	request atomic.Int64 // bytes counted for the current request
}

// Read implements net.Conn. Each byte counts twice, for the read buffer and the parsed copy.
func (c *httpConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	cost := 2*n + lineBytes*bytes.Count(p[:n], []byte{'\n'})
	c.request.Add(int64(cost))
	c.account.Add(cost)
	if c.account.full() {
		runtime.Gosched() // yield, so that parsing a flood of requests does not delay heartbeats
	}
	return n, err
}

// Write implements net.Conn.
func (c *httpConn) Write(p []byte) (int, error) {
	c.account.Add(len(p))
	defer c.account.Add(-len(p))
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *httpConn) Close() error {
	c.account.Close()
	return c.Conn.Close()
}
