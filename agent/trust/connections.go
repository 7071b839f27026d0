package trust

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// proofTimeout limits the handshake in which both sides authenticate.
	proofTimeout = 5 * time.Second
	// closeTimeout is how long closing a connection may take.
	closeTimeout = 100 * time.Millisecond
	// refusalLogInterval is the minimum interval between log lines for the same authentication failure.
	refusalLogInterval = 10 * time.Minute
)

// The first byte of a connection tells TLS from plaintext. Nothing that agents send to each
// other in plaintext begins with one of these.
const (
	recordAlert     = 21
	recordHandshake = 22
)

// keyRequired is the answer to a dialer that uses plaintext where a key is required: the
// TLS alert certificate_required.
var keyRequired = []byte{recordAlert, 3, 3, 0, 2, 2, 116}

// keyMissing is the answer of an agent without a key to a dialer that uses TLS. Anything will do that is not
// a TLS record.
var keyMissing = []byte("this agent has no key\n")

// ErrForeign means that the peer answered, but failed authentication: for example, the two sides
// have no common key, or only one side has a key. The error's text gives the cause and the fix, but
// not the address.
//
// The failure can also show up after Dial has succeeded, as the error of the first Read.
var ErrForeign = errors.New("no common key")

// A failed handshake cannot tell a wrong key from another cluster's agent that has got a former member's
// address. A shared key would merge the gossip of the two clusters, so all advice covers both causes.
const (
	unlessForeign = ", but only if both are meant to be in one cluster" + ifForeign
	ifForeign     = "; if another cluster has reused an address, keep the keys apart, and remove that address from --join"
	addKey        = "copy the key file to that host, and start its agent with --key-file" + unlessForeign
)

// errNoKey is why an agent without a key neither accepts nor makes connections, unless it allows plaintext.
const errNoKey = foreignError("this agent has no key, and so works with no other agent: to form a cluster of several, start all with the same --key-file")

// errHungUp is the only ErrForeign that need not be about keys or certificates: an agent that stops hangs up too.
const errHungUp = foreignError("the peer has closed the connection during the handshake")

// foreignError is an authentication error with its own text. It matches ErrForeign in errors.Is.
type foreignError string

func (s foreignError) Error() string        { return string(s) }
func (s foreignError) Is(target error) bool { return target == ErrForeign }

// Dial connects to the agent at addr with the given function, and both sides prove a common
// key. If plaintext is allowed and the other agent has no common key, Dial connects again, in
// plaintext.
func (g *Guard) Dial(ctx context.Context, addr string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	credentials := g.credentials()
	if len(credentials) == 0 && !g.plaintext {
		g.noteDial(addr, errNoKey)
		return nil, errNoKey
	}
	conn, err := dial(ctx, addr)
	if err == nil && len(credentials) > 0 {
		conn, err = g.proveTo(ctx, conn, credentials)
		if g.plaintext && errors.Is(err, ErrForeign) {
			conn, err = dial(ctx, addr)
		}
	}
	if err != nil {
		g.noteDial(addr, err)
		return nil, err
	}
	return &dialledConn{Conn: conn, guard: g, addr: addr, credentials: credentials}, nil
}

// proveTo runs the client side of the TLS handshake. On failure it closes conn.
func (g *Guard) proveTo(ctx context.Context, conn net.Conn, credentials []credential) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	proved, err := g.prove(ctx, tls.Client(conn, tlsConfig(credentials)), credentials)
	if err == nil {
		return proved, nil
	}
	_ = conn.Close()
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, foreignError("the peer has no key, or is not an agent: " + addKey)
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		// This may be all that arrives from an agent without a key. It must count as foreign, or this
		// agent could start a second cluster beside it.
		return nil, errHungUp
	}
	return nil, err
}

// Accept authenticates an incoming connection. The caller must set a read and write deadline, and
// clear it afterwards. Use the connection that Accept returns, and not conn.
//
// If Accept returns an error, it has closed conn. It logs an ErrForeign at most every ten minutes
// for each host and cause.
func (g *Guard) Accept(conn net.Conn) (net.Conn, error) {
	accepted, err := g.accept(conn)
	if err == nil {
		return accepted, nil
	}
	if errors.Is(err, ErrForeign) {
		host := conn.RemoteAddr().String()
		if withoutPort, _, err := net.SplitHostPort(host); err == nil {
			host = withoutPort
		}
		if g.refusals.Allow(host + " " + err.Error()) {
			g.log.Warn("refused a connection from another host", key.Address, host, key.Error, err)
		}
		waitForClose(conn)
	}
	_ = conn.Close()
	return nil, err
}

func (g *Guard) accept(conn net.Conn) (net.Conn, error) {
	var first [1]byte
	if _, err := io.ReadFull(conn, first[:]); err != nil {
		return nil, err
	}
	peeked := &peekedConn{Conn: conn, peeked: first[:], left: helloMax}
	credentials := g.credentials()
	switch {
	case first[0] == recordHandshake && len(credentials) > 0:
		proved, err := g.proveFrom(peeked, credentials)
		if err != nil {
			return nil, err
		}
		peeked.left = -1
		return proved, nil
	case first[0] == recordHandshake:
		_, _ = conn.Write(keyMissing)
		return nil, foreignError("the peer has a key, and this agent has none: copy the key file to this host, and start this agent with --key-file" + unlessForeign)
	case !g.plaintext:
		_, _ = conn.Write(keyRequired)
		if len(credentials) == 0 {
			return nil, errNoKey
		}
		return nil, foreignError("the peer connects without a key, and this agent requires one: copy the key file to that host, and start its agent with --key-file" + unlessForeign)
	}
	peeked.left = -1
	return peeked, nil
}

// waitForClose half-closes the connection and drains it until the peer closes or the deadline
// passes. Closing with unread data would send a TCP reset, and the peer could miss our refusal.
func waitForClose(conn net.Conn) {
	if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}

// tlsConfig returns the TLS configuration for both client and server. The client offers the names
// of all its credentials through ALPN. The server picks the first of its own that was offered, and
// both sides authenticate with it.
func tlsConfig(credentials []credential) *tls.Config {
	var chosen *credential
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// No session resumption: it would let a peer reconnect with a deleted key.
		SessionTicketsDisabled: true,
		NextProtos:             protocolsOf(credentials),
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if chosen = choose(credentials, hello.SupportedProtos); chosen == nil {
				return nil, foreignError("the peer has " + describe(hello.SupportedProtos) + ", and this agent accepts " + describe(protocolsOf(credentials)) + ": " + remedy(credentials))
			}
			return nil, nil
		},
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return chosen.own, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return chosen.own, nil },
		ClientAuth:           tls.RequireAnyClientCert,
		// VerifyConnection replaces the default verification, on client and server. crypto/tls
		// still checks that the peer has the private key.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if chosen = choose(credentials, []string{s.NegotiatedProtocol}); chosen == nil {
				return foreignError("the peer uses TLS, but is not an agent")
			}
			return chosen.check(s.PeerCertificates, time.Now())
		},
	}
}

// prove runs the TLS handshake, and tracks the connection so that deleting its key can close it.
func (g *Guard) prove(ctx context.Context, conn *tls.Conn, credentials []credential) (net.Conn, error) {
	err := conn.HandshakeContext(ctx)
	if isAlert(err) {
		return nil, refusal(credentials)
	}
	if err != nil {
		return nil, err
	}
	proved := &provedConn{Conn: conn, guard: g}
	g.mu.Lock()
	g.connections[proved] = struct{}{}
	g.mu.Unlock()
	// Check again: the key may have been deleted during the handshake.
	if !proved.acceptedWith(g.credentials()) {
		_ = proved.Close()
		return nil, foreignError("the peer's key was deleted from this agent's key file")
	}
	return proved, nil
}

// closeUnaccepted closes the connections whose key or CA is no longer trusted.
func (g *Guard) closeUnaccepted() {
	credentials := g.credentials()
	g.mu.Lock()
	connections := slices.Collect(maps.Keys(g.connections))
	g.mu.Unlock()
	for _, c := range connections {
		if !c.acceptedWith(credentials) {
			_ = c.NetConn().Close()
		}
	}
}

// isAlert reports whether the other side ended the connection with a TLS alert.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// refusal returns the error for a peer that rejected this agent's credentials.
func refusal(credentials []credential) error {
	if len(credentials) == 0 {
		return foreignError("the peer requires a key, and this agent has none: copy the key file to this host, and start this agent with --key-file" + unlessForeign)
	}
	own, now := choose(credentials, []string{certificateProtocol}), time.Now()
	if invalid := own.invalidAt(now); invalid != nil {
		return validityErrorOf("this agent's", own.chain[0], invalid, now)
	}
	return foreignError("the peer does not accept " + describe(protocolsOf(credentials)) + ": " + remedy(credentials))
}

func remedy(credentials []credential) string {
	if choose(credentials, []string{certificateProtocol}) == nil {
		return "copy the same key file to both hosts" + unlessForeign
	}
	return "see the log of the other host; to change the CA, first put both CAs into --tls-ca on all hosts; " +
		"--tls-accept-key accepts agents without a certificate" + ifForeign
}

// provedConn is a mutually authenticated TLS connection.
type provedConn struct {
	*tls.Conn
	guard *Guard
}

// acceptedWith reports whether the peer's key or certificate is still valid under credentials.
// Certificate expiry is ignored.
func (c *provedConn) acceptedWith(credentials []credential) bool {
	state := c.ConnectionState()
	used := choose(credentials, []string{state.NegotiatedProtocol})
	return used != nil && used.check(state.PeerCertificates, time.Time{}) == nil
}

// Close implements net.Conn. It gives up after closeTimeout, because sending TLS's close_notify can
// block for five seconds if the peer does not read.
func (c *provedConn) Close() error {
	c.guard.mu.Lock()
	delete(c.guard.connections, c)
	c.guard.mu.Unlock()
	defer time.AfterFunc(closeTimeout, func() { _ = c.NetConn().Close() }).Stop()
	return c.Conn.Close()
}

// dialledConn is an outgoing connection. Its first Read turns a TLS alert from the peer into
// ErrForeign.
type dialledConn struct {
	net.Conn
	guard       *Guard
	addr        string
	credentials []credential // this agent's, for the error text
	answered    atomic.Bool
}

// Read implements net.Conn.
func (c *dialledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.answered.Load() {
		return n, err
	}
	if isAlert(err) || n > 0 && p[0] == recordAlert {
		_ = c.Conn.Close()
		err = refusal(c.credentials)
		c.guard.noteDial(c.addr, err)
		return 0, err
	}
	if n > 0 {
		c.answered.Store(true)
		c.guard.noteDial(c.addr, nil)
	}
	return n, err
}
