package sim

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/agent/link"
)

// This file simulates TCP connections with TLS, for ClusterConfig.TCP. A new connection costs one round
// trip for each handshake. Of the faults, only delays, cuts, pauses, crashes and Forget apply.
// Bandwidth has no limit.

// retransmitAfter is how often bytes that a cut or a pause has stopped are sent again.
const retransmitAfter = 200 * time.Millisecond

// handshakeTimeout is that of package trust.
const handshakeTimeout = 5 * time.Second

// acceptQueueMax is Linux's default. Further connects wait for room.
const acceptQueueMax = 4096

type tcpAddr string

func (tcpAddr) Network() string  { return "tcp" }
func (a tcpAddr) String() string { return string(a) }

// tcpListener is the peer port of one incarnation.
type tcpListener struct {
	addr     tcpAddr
	accepted chan net.Conn
	life     context.Context
	end      context.CancelFunc
}

// listenTCP opens the peer port. See ClusterConfig.Cores.
func (i *incarnation) listenTCP(cores int) *tcpListener {
	i.host.w.mu.Lock()
	defer i.host.w.mu.Unlock()
	i.cpu = newCPU(i.ctx, cores)
	i.listener = &tcpListener{addr: tcpAddr(i.host.addr), accepted: make(chan net.Conn, acceptQueueMax)}
	i.listener.life, i.listener.end = context.WithCancel(i.ctx)
	return i.listener
}

func (l *tcpListener) Addr() net.Addr { return l.addr }

func (l *tcpListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.life.Done():
		return nil, net.ErrClosed
	}
}

func (l *tcpListener) Close() error {
	l.end()
	return nil
}

// connectTCP makes a connection, which takes one round trip.
func (i *incarnation) connectTCP(ctx context.Context, addr string) (net.Conn, error) {
	w := i.host.w
	if err := (&network{w: w, inc: i}).Connect(ctx, addr); err != nil {
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	w.mu.Lock()
	host := w.routes[addr]
	if host == nil { // the address was given up during the round trip
		w.mu.Unlock()
		return nil, syscall.ECONNRESET
	}
	server := host.inc
	listener, forgets := server.listener, forgetsBetween(i.host, server.host)
	w.mu.Unlock()
	if listener == nil {
		return nil, syscall.ECONNRESET
	}
	here, there := newTCPConn(i, forgets), newTCPConn(server, forgets)
	here.peer, there.peer = there, here
	context.AfterFunc(i.ctx, func() { _ = here.Close() })
	context.AfterFunc(server.ctx, func() { _ = there.Close() })
	select {
	case listener.accepted <- there:
		return here, nil
	case <-listener.life.Done():
		return nil, syscall.ECONNRESET
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
	}
}

// handshakes makes only the round trips of TCP and TLS, for a tenant's login.
func (i *incarnation) handshakes(ctx context.Context, addr string) error {
	n := &network{w: i.host.w, inc: i}
	connecting, cancel := context.WithTimeout(ctx, link.ConnectTimeout)
	defer cancel()
	if err := n.Connect(connecting, addr); err != nil {
		return &net.OpError{Op: "dial", Err: err}
	}
	return n.Connect(ctx, addr)
}

// withHandshake stands for TLS: it sends one byte on each new connection, and waits for acceptHandshake's answer.
func withHandshake(connect link.DialFunc) link.DialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := connect(ctx, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		_, _ = conn.Write([]byte{0}) // if this fails, the read does too
		if _, err := conn.Read([]byte{0}); !stop() || err != nil {
			_ = conn.Close()
			return nil, cmp.Or(ctx.Err(), err)
		}
		return conn, nil
	}
}

// tcpConn is one end of a connection. Its writes never block.
type tcpConn struct {
	inc  *incarnation
	peer *tcpConn
	wake chan struct{} // capacity 1: Read has to look again
	// forgets is the value of forgetsBetween for as long as the connection works.
	forgets int

	mu       sync.Mutex // guards the rest
	incoming []segment
	deadline time.Time
	closed   bool
}

// segment is the bytes of one write. One without bytes ends the stream.
type segment struct {
	bytes   []byte
	arrives time.Time
}

func newTCPConn(i *incarnation, forgets int) *tcpConn {
	return &tcpConn{inc: i, wake: make(chan struct{}, 1), forgets: forgets}
}

// forgetsBetween returns how often the connections between two hosts were forgotten. The caller holds mu.
func forgetsBetween(a, b *Host) int {
	if a == b {
		return 0
	}
	return a.forgets + b.forgets
}

func (c *tcpConn) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *tcpConn) send(bytes []byte) {
	from := c.inc.host
	from.w.mu.Lock()
	delay, _ := from.w.Net.plan(from, c.peer.inc.host)
	unsent := from.silent || c.inc.down && len(bytes) > 0 || c.forgets != forgetsBetween(from, c.peer.inc.host) ||
		c.inc.cpu.isFrozen()
	from.w.mu.Unlock()
	if !unsent {
		c.peer.change(func() { c.peer.incoming = append(c.peer.incoming, segment{bytes, time.Now().Add(delay)}) })
	}
}

func (c *tcpConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	if len(p) > 0 {
		c.send(slices.Clone(p))
	}
	return len(p), nil
}

func (c *tcpConn) Read(p []byte) (int, error) {
	for {
		n, wait, err := c.tryRead(p)
		if wait == 0 {
			c.inc.cpu.work(0) // so Raft's messages wait behind a crowd too
			return n, err
		}
		var due <-chan time.Time
		if wait != untilWoken { // thousands of idle timers would slow the simulation down
			due = time.After(wait)
		}
		select {
		case <-c.wake:
		case <-due:
		}
	}
}

const untilWoken time.Duration = math.MaxInt64

// tryRead returns the result of Read, or how long to wait before the next try.
func (c *tcpConn) tryRead(p []byte) (n int, wait time.Duration, err error) {
	from, to := c.peer.inc.host, c.inc.host
	w := to.w
	w.mu.Lock()
	stopped := from.gate != nil || to.gate != nil || w.Net.blocked(from, to, false)
	w.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	left := untilWoken
	if !c.deadline.IsZero() {
		left = time.Until(c.deadline)
	}
	switch {
	case c.closed:
		return 0, 0, net.ErrClosed
	case left <= 0:
		return 0, 0, os.ErrDeadlineExceeded
	case len(c.incoming) == 0, c.inc.cpu.isFrozen():
		return 0, left, nil
	case stopped:
		return 0, min(left, retransmitAfter), nil
	}
	first := &c.incoming[0]
	if wait := time.Until(first.arrives); wait > 0 {
		return 0, min(left, wait), nil
	}
	if len(first.bytes) == 0 {
		return 0, 0, io.EOF
	}
	n = copy(p, first.bytes)
	if first.bytes = first.bytes[n:]; len(first.bytes) == 0 {
		c.incoming = c.incoming[1:]
	}
	return n, 0, nil
}

func (c *tcpConn) Close() error {
	c.change(func() { c.closed = true })
	c.send(nil)
	return nil
}

func (c *tcpConn) SetReadDeadline(t time.Time) error {
	c.change(func() { c.deadline = t })
	return nil
}

func (c *tcpConn) SetWriteDeadline(time.Time) error {
	_, err := c.Write(nil)
	return err
}

func (c *tcpConn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }
func (c *tcpConn) LocalAddr() net.Addr           { return tcpAddr(c.inc.host.Name) }
func (c *tcpConn) RemoteAddr() net.Addr          { return c.peer.LocalAddr() }
