package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/sleep"
)

// Protocol is the first four bytes of a Raft connection, and says what the connection carries.
// After them come one byte with the length of the server id, and then the id. No gRPC connection
// can begin like this: HTTP/2 begins with "PRI ". With TLS these bytes are encrypted, so nobody
// can redirect the connection to another server.
type Protocol string

const (
	// RaftLibrary carries messages in the format of the Raft library.
	RaftLibrary Protocol = "rft\x01"
	// RaftAppends carries new entries and heartbeats in a cheaper format.
	RaftAppends Protocol = "rft\x02"
)

// ErrServerID means that a server id is empty, or too long for a Raft connection's preamble.
var ErrServerID = errors.New("the server id must have 1 to 255 bytes")

// DialRaft opens a Raft connection to the peer port at addr. It sends the intended server's id
// first, because addresses are reused and Raft does not check whom it talks to. Any other server
// closes the connection, and the caller's first read fails.
func DialRaft(ctx context.Context, dial DialFunc, p Protocol, addr, server string) (net.Conn, error) {
	if len(server) == 0 || len(server) > 255 {
		return nil, fmt.Errorf("dial raft at %s: %w, got %d", addr, ErrServerID, len(server))
	}
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("dial raft at %s: %w", addr, err)
	}
	deadline := time.Now().Add(helloTimeout)
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	_ = conn.SetWriteDeadline(deadline)
	// If ctx ends, the connection is closed, and the write fails at once.
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, err = conn.Write(preamble(p, server))
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("dial raft at %s: %w", addr, err)
	}
	_ = conn.SetWriteDeadline(time.Time{})
	return conn, nil
}

// preamble returns the first bytes of a connection: the protocol, and a name of at most 255 bytes.
func preamble(p Protocol, name string) []byte {
	return append(append([]byte(p), byte(len(name))), name...)
}

// readName reads the name of a preamble.
func readName(conn io.Reader) (string, error) {
	var buffer [255]byte
	if _, err := io.ReadFull(conn, buffer[:1]); err != nil {
		return "", err
	}
	name := buffer[:buffer[0]]
	_, err := io.ReadFull(conn, name)
	return string(name), err
}

// Mux shares one listener between Raft, gRPC and detours. It authenticates the peer, and then routes the
// connection by its first four bytes. It closes connections that time out before that, and Raft
// connections meant for another server. A handshakelimit.Gate limits the connections that are still
// unidentified.
type Mux struct {
	listener net.Listener
	server   string
	secure   func(net.Conn) (net.Conn, error)
	links    *protocolListener
	gate     *handshakelimit.Gate
	relay    *relay // nil: it relays nothing

	mu    sync.Mutex                     // guards the rest
	raft  map[Protocol]*protocolListener // the current listener for each Raft protocol
	ended bool                           // Run has returned, or is about to
}

// NewMux makes a Mux for the server with the given id. The Mux takes over the listener,
// and Run closes it.
//
// secure authenticates each new connection before anything is read, and returns the connection to
// use instead. It needs no timeout: the connection has a deadline of helloTimeout. If secure is
// nil, everybody may connect.
func NewMux(listener net.Listener, server string, secure func(net.Conn) (net.Conn, error)) *Mux {
	if secure == nil {
		secure = func(conn net.Conn) (net.Conn, error) { return conn, nil }
	}
	m := &Mux{
		listener: listener, server: server, secure: secure, gate: handshakelimit.NewGate(0, nil),
		links: newProtocolListener(listener.Addr()), raft: make(map[Protocol]*protocolListener),
	}
	// Register both protocols. Their listeners stay closed until a Raft server starts.
	_ = m.Raft(RaftLibrary).Close()
	_ = m.Raft(RaftAppends).Close()
	return m
}

// UseGate replaces the Mux's own Gate, which knows no limit of descriptors. Call it before Run.
func (m *Mux) UseGate(gate *handshakelimit.Gate) { m.gate = gate }

// Raft returns a new listener for the connections that DialRaft made with a protocol. The protocol
// and the server id have already been read from them. The Raft server takes new listeners each time
// it starts, because it closes them when it stops. Only the newest listener gets connections. While
// that listener is closed, Raft connections are closed at once, so that peers fail fast.
func (m *Mux) Raft(p Protocol) net.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old := m.raft[p]; old != nil {
		_ = old.Close()
	}
	m.raft[p] = newProtocolListener(m.listener.Addr())
	if m.ended {
		_ = m.raft[p].Close()
	}
	return m.raft[p]
}

// raftNow returns the current listener for p, or nil if p is not a Raft protocol.
func (m *Mux) raftNow(p Protocol) *protocolListener {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.raft[p]
}

// Links returns the listener for gRPC connections, for Serve. Closing it does not affect the Raft
// listeners.
func (m *Mux) Links() net.Listener { return m.links }

// Run accepts connections and routes them by protocol until ctx ends or the listener fails. If ctx
// ended, it returns nil. Before it returns, it closes all listeners and pending connections, and
// waits for its goroutines. Connections that Accept has already returned stay open.
func (m *Mux) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		<-ctx.Done()
		_ = m.listener.Close()
	})
	err := m.accept(ctx, &running)
	if ctx.Err() != nil {
		err = nil
	}
	cancel()
	running.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended = true
	for _, l := range m.raft {
		_ = l.Close()
	}
	_ = m.links.Close()
	return err
}

func (m *Mux) accept(ctx context.Context, running *sync.WaitGroup) error {
	next := func() (net.Conn, error) { return accept(ctx, m.listener) }
	err := m.gate.Admit(ctx, next, func(h *handshakelimit.Handshake) {
		running.Go(func() { m.route(ctx, h, h.Done) })
	})
	return fmt.Errorf("accept a connection on the peer port: %w", err)
}

// accept returns the next connection. After a temporary error it backs off, because a lack of file
// descriptors or memory can last until other connections close.
func accept(ctx context.Context, listener net.Listener) (net.Conn, error) {
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		conn, err := listener.Accept()
		var timeout net.Error
		temporary := errors.As(err, &timeout) && timeout.Timeout() || isTemporary(err)
		if !temporary || !sleep.For(ctx, pause) {
			return conn, err
		}
	}
}

// route identifies a connection, calls decided, and passes the connection on or closes it.
func (m *Mux) route(ctx context.Context, raw net.Conn, decided func()) {
	_ = raw.SetDeadline(time.Now().Add(helloTimeout))
	conn, first, err := m.identify(raw)
	decided()
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	switch raft := m.raftNow(first); {
	case err != nil && conn != nil:
		_ = conn.Close()
	case err != nil:
		_ = raw.Close()
	case raft != nil:
		raft.enqueue(conn)
	case first == relayProtocol && m.relay != nil:
		m.relay.serve(ctx, conn)
	default:
		m.links.enqueue(&peekedConn{Conn: conn, bytes: []byte(first)})
	}
}

// identify authenticates a connection and reads its first four bytes, which name the protocol. conn
// is nil if authentication failed.
func (m *Mux) identify(raw net.Conn) (conn net.Conn, first Protocol, err error) {
	if conn, err = m.secure(raw); err != nil {
		return nil, first, err
	}
	bytes := make([]byte, len(RaftLibrary))
	_, err = io.ReadFull(conn, bytes)
	if first = Protocol(bytes); err == nil && m.raftNow(first) != nil {
		err = m.checkServer(conn)
	}
	return conn, first, err
}

// errOtherServer means that a Raft connection is for another server.
var errOtherServer = errors.New("the connection is for another Raft server")

// checkServer reads the target server id from a Raft connection, and returns an error unless it is
// ours.
func (m *Mux) checkServer(conn io.Reader) error {
	wanted, err := readName(conn)
	if err != nil {
		return err
	}
	if wanted != m.server {
		return errOtherServer
	}
	return nil
}

// protocolListener is the listener of one protocol.
type protocolListener struct {
	addr    net.Addr
	backlog chan net.Conn

	// mu guards open. It also ensures that no connection enters the backlog after open
	// became false.
	mu     sync.Mutex
	open   bool
	closed chan struct{}
}

func newProtocolListener(addr net.Addr) *protocolListener {
	return &protocolListener{addr: addr, backlog: make(chan net.Conn, backlogMax), open: true, closed: make(chan struct{})}
}

// enqueue puts a connection into the backlog. It never blocks: if the backlog is full
// because nobody accepts, the connection is closed.
func (h *protocolListener) enqueue(conn net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open {
		select {
		case h.backlog <- conn:
			return
		default:
		}
	}
	_ = conn.Close()
}

// Accept implements net.Listener.
func (h *protocolListener) Accept() (net.Conn, error) {
	select {
	case <-h.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case conn := <-h.backlog:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *protocolListener) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.open {
		return nil
	}
	h.open = false
	close(h.closed)
	for {
		select {
		case conn := <-h.backlog:
			_ = conn.Close()
		default:
			return nil
		}
	}
}

// Addr implements net.Listener.
func (h *protocolListener) Addr() net.Addr { return h.addr }

// peekedConn is a connection whose first bytes were already read to route it. Its Read
// returns these bytes first.
type peekedConn struct {
	net.Conn
	bytes []byte
}

func (u *peekedConn) Read(p []byte) (int, error) {
	if len(u.bytes) == 0 {
		return u.Conn.Read(p)
	}
	n := copy(p, u.bytes)
	u.bytes = u.bytes[n:]
	return n, nil
}
