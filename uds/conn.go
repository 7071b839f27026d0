package uds

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/uds/limit"
)

// conn is an accepted connection, with its peer process and the first bytes, which were read to
// detect the protocol.
type conn struct {
	net.Conn
	fd     int32 // of Conn; valid while the connection is among the open ones
	peer   *Peer
	among  *connections
	unread []byte
	seen   lastSeen // belongs to among.presence
	isHTTP atomic.Bool
	// mu guards closed, and peer.exit until the connection is handed to its protocol.
	mu     sync.Mutex
	closed bool
	// answered tells the server that the connection got its first answer or was closed, which a
	// graceful stop waits for. It is idempotent.
	answered func()

	// among.mu guards these.
	requests  int // in flight
	idleSince time.Time
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(c.unread) > 0 {
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.answered()
	return n, err
}

// tryWrite writes as much of p as the socket takes at once. No other write may be in progress.
func (c *conn) tryWrite(p []byte) {
	u, err := asUnixConn(c.Conn)
	if err != nil {
		return
	}
	if raw, err := u.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Send(int(fd), p, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) })
	}
}

// Close implements net.Conn. A session's watch for the peer's exit (Peer.Watch) continues.
func (c *conn) Close() error {
	c.mu.Lock()
	if !c.closed {
		c.closed = true
		c.among.remove(c)
		c.peer.release()
	}
	c.mu.Unlock()
	c.answered()
	return c.Conn.Close()
}

// begin is called before a request is served. Until end is called, the peer process is watched for
// its exit, and the connection is not closed to make room for others. It reports false if the
// connection has ended.
func (c *conn) begin() (end func(), ok bool) {
	if !c.peer.hold() {
		return nil, false
	}
	idle := c.among.begin(c)
	return func() {
		idle()
		c.peer.release()
	}, true
}

// connListener hands accepted connections to the server of one protocol, gRPC or
// HTTP/1.1.
type connListener struct {
	addr   net.Addr
	conns  chan *conn
	closed chan struct{}
	once   sync.Once
}

func newConnListener(addr net.Addr) *connListener {
	return &connListener{addr: addr, conns: make(chan *conn), closed: make(chan struct{})}
}

// offer hands a connection to the protocol's server, or closes the connection if the server has
// stopped.
func (l *connListener) offer(c *conn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close()
	}
}

// Accept implements net.Listener.
func (l *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *connListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *connListener) Addr() net.Addr { return l.addr }

// authInfo gives the connection to gRPC's handlers. gRPC also needs its security level: on a Unix
// socket, no other process can read or change the data.
type authInfo struct {
	credentials.CommonAuthInfo
	meter *meter
}

// AuthType implements credentials.AuthInfo.
func (authInfo) AuthType() string { return "unix-peer" }

// handshake gives gRPC the peer that the kernel reported when the connection was
// accepted. It exchanges no bytes with the client.
type handshake struct{ memory *limit.Memory }

// ServerHandshake implements credentials.TransportCredentials.
func (h handshake) ServerHandshake(n net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c, ok := n.(*conn)
	if !ok {
		return nil, nil, errNotUnix
	}
	level := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	m := newMeter(c, h.memory)
	return m, authInfo{level, m}, nil
}

// ClientHandshake implements credentials.TransportCredentials.
func (handshake) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errNotUnix
}

// Info implements credentials.TransportCredentials.
func (handshake) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "unix-peer"}
}

// Clone implements credentials.TransportCredentials.
func (h handshake) Clone() credentials.TransportCredentials { return h }

// OverrideServerName implements credentials.TransportCredentials.
func (handshake) OverrideServerName(string) error { return nil }

// errHungUp refuses a call whose connection ended before its handler began. The agent may have
// stopped watching the process, and a session opened now would outlive the process's exit.
var errHungUp = status.Error(codes.Canceled, "the connection ended")

// serveUnary calls conn.begin and end around a gRPC call.
func (s *Server) serveUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if c, ok := connFrom(ctx); ok {
		end, ok := c.begin()
		if !ok {
			return nil, errHungUp
		}
		defer end()
	}
	ctx, prepare := s.arrivals.forAnswer(ctx)
	defer prepare()
	return handle(ctx, req)
}

// serveStream calls conn.begin and end around a gRPC stream.
func serveStream(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if c, ok := connFrom(stream.Context()); ok {
		end, ok := c.begin()
		if !ok {
			return errHungUp
		}
		defer end()
	}
	return handle(srv, stream)
}

// connKey is the key of the connection in the contexts of HTTP/1.1 requests.
type connKey struct{}

// Connection returns a comparable value that identifies the connection of a request. All requests that did not
// come over a Server's socket have the same.
func Connection(ctx context.Context) any {
	c, _ := connFrom(ctx)
	return c
}

// connFrom returns the connection on which a request arrived.
func connFrom(ctx context.Context) (*conn, bool) {
	if c, ok := ctx.Value(connKey{}).(*conn); ok {
		return c, true
	}
	if m := meterFrom(ctx); m != nil {
		return m.conn, true
	}
	return nil, false
}

// meterFrom returns the connection on which a gRPC call arrived, or nil.
func meterFrom(ctx context.Context) *meter {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	info, _ := p.AuthInfo.(authInfo)
	return info.meter
}
