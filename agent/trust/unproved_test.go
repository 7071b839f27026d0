package trust

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/url"
	"slices"
	"testing"
	"testing/synctest"
)

func helloOf(config *tls.Config) []byte {
	sent := new(recorder)
	_ = tls.Client(sent, config).Handshake()
	return sent.Bytes()
}

// Agents refuse a larger ClientHello. If a new Go version fails this test, offer fewer key shares.
func TestOwnHelloHasRoomToGrow(t *testing.T) {
	credentials := slices.Repeat([]credential{keysOf(t, 1)[0].credential}, keysMax+1)
	if n := len(helloOf(tlsConfig(credentials))); n == 0 || n > helloMax*3/4 {
		t.Errorf("the ClientHello has %d bytes, and the limit is %d", n, helloMax)
	}
}

func TestLargeHelloIsRefused(t *testing.T) {
	server := open(t, Config{KeyFile: keyFile(t, 1)})
	config := tlsConfig(server.credentials())
	config.NextProtos = append(config.NextProtos, slices.Repeat([]string{"a"}, helloMax/2)...)
	if _, err := server.Accept(&said{bytes: bytes.NewReader(helloOf(config))}); !errors.Is(err, errTooMuch) {
		t.Errorf("got %v", err)
	}
}

// withNames returns an agent with the first key, whose certificate has this many names of 5 bytes.
func withNames(t *testing.T, names int) *Guard {
	g := open(t, Config{KeyFile: keyFile(t, 1)})
	own := g.keys[0].credential.own
	pair := own.PrivateKey.(ed25519.PrivateKey)
	template := &x509.Certificate{URIs: slices.Repeat([]*url.URL{{Scheme: "a", Opaque: "b"}}, names)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, pair.Public(), pair)
	if err != nil {
		t.Fatal(err)
	}
	own.Certificate = [][]byte{der}
	return g
}

// An agent accepts a certificate with any number of names, if the handshake fits into unprovedMax.
func TestLargeCertificates(t *testing.T) {
	server := open(t, Config{KeyFile: keyFile(t, 1)})
	room := unprovedMax - len(helloOf(tlsConfig(server.credentials())))
	for names, want := range map[int]error{(room - smallProofMax) / 5: nil, room / 5: errTooMuch} {
		c := connect(withNames(t, names), server)
		c.close()
		if !errors.Is(c.acceptErr, want) {
			t.Errorf("with %d names: got %v, want %v", names, c.acceptErr, want)
		}
	}
}

// unfinishedConn keeps back the last byte of a handshake.
type unfinishedConn struct {
	net.Conn
	writes int
}

func (c *unfinishedConn) Write(p []byte) (int, error) {
	c.writes++
	if c.writes == 1 {
		return c.Conn.Write(p)
	}
	_, err := c.Conn.Write(p[:len(p)-1])
	return len(p), err
}

// Unfinished large proofs make room for others. They close neither an open connection nor the proof of a key.
func TestLargeProofsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, agent := open(t, Config{KeyFile: keyFile(t, 1)}), withNames(t, 100)
		earlier := connect(agent, server)
		defer earlier.close()

		ended := make(chan int, largeProofsMax+2)
		for i := range largeProofsMax + 2 {
			near, far := net.Pipe()
			defer near.Close()
			go func() {
				_, _ = server.Accept(far)
				ended <- i
			}()
			config := tlsConfig(agent.credentials())
			if i == 0 {
				config = tlsConfig(server.credentials())
			}
			if err := tls.Client(&unfinishedConn{Conn: near}, config).Handshake(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if n := len(ended); n != 1 || <-ended != 1 {
			t.Errorf("%d handshakes have ended, want only the oldest large one", n)
		}

		later := connect(agent, server)
		defer later.close()
		if err := errors.Join(later.dialErr, later.acceptErr); err != nil {
			t.Errorf("a new connection: %v", err)
		}
		if _, err := earlier.server.Write([]byte{1}); err != nil {
			t.Errorf("an open connection: %v", err)
		}
	})
}
