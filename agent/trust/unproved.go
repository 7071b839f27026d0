package trust

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
)

// These limits bound the memory of handshakes. crypto/tls keeps each message in parsed form until the handshake
// ends. A ClientHello can then take ten times its size, and a certificate 75 times.
const (
	// helloMax is how many bytes a dialer's ClientHello may have. That of an agent has less than 2 KiB.
	helloMax = 4 << 10
	// unprovedMax is how many bytes a dialer may send before it is authenticated, with its certificates.
	unprovedMax = 16 << 10
	// smallProofMax is how many bytes any dialer may send after its ClientHello. That is enough to prove a key.
	smallProofMax = 512
	// largeProofsMax is how many dialers at a time may send more. An agent sends its certificates and its
	// signature together, so it counts only while they are read and checked, and not for a round trip.
	largeProofsMax = 128
)

var errTooMuch = fmt.Errorf("the peer sent too much without authenticating: a ClientHello may have %d bytes, "+
	"and a handshake between agents %d", helloMax, unprovedMax)

// proveFrom runs the server side of the TLS handshake. A large proof is counted before it is parsed, and if there
// are too many, the oldest one's connection is closed.
func (g *Guard) proveFrom(conn *peekedConn, credentials []credential) (net.Conn, error) {
	large := false
	defer func() {
		if large { // a small proof does not wait for the list, which is busy during a flood
			g.largeProofs.Remove(conn)
		}
	}()
	config := tlsConfig(credentials)
	checkHello := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		helloBytes := helloMax - conn.left
		conn.left = smallProofMax
		conn.extend = func() int {
			large = true
			g.largeProofs.Add(conn)
			return unprovedMax - helloBytes - smallProofMax
		}
		return checkHello(hello)
	}
	return g.prove(context.Background(), tls.Server(conn, config), credentials)
}

// peekedConn is a connection of which some bytes were already read. Its Read returns these
// bytes first.
type peekedConn struct {
	net.Conn
	peeked []byte
	left   int // how many more bytes may be read; -1: no limit
	// extend may be nil. It is called once, when left is used up, and returns its new value.
	extend func() int
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.peeked) > 0 {
		n := copy(p, c.peeked)
		c.peeked = c.peeked[n:]
		return n, nil
	}
	if c.left < 0 {
		return c.Conn.Read(p)
	}
	if c.left == 0 && c.extend != nil {
		c.left, c.extend = c.extend(), nil
	}
	if c.left == 0 {
		return 0, errTooMuch
	}
	n, err := c.Conn.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}
