package trust

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/raftlock/raftlock/internal/filewatch"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/typed"
)

// ErrWrongServer means that a server's certificate matches none of the pins.
var ErrWrongServer = errors.New("the server's certificate is not in --server-pin")

// Pin returns the pin of a certificate in DER.
func Pin(certificate []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(certificate)) }

// Pins are the certificates that a tenant's sidecar accepts from servers. Their names and dates do
// not matter: an expired certificate would stop every lock.
type Pins []string

// ParsePins checks the values of --server-pin.
func ParsePins(values []string) (Pins, error) {
	var pins Pins
	for _, value := range values {
		digits, ok := strings.CutPrefix(value, "sha256:")
		sum, err := hex.DecodeString(digits)
		if !ok || err != nil || len(sum) != sha256.Size {
			return nil, fmt.Errorf("%q is not a pin: want sha256: and 64 hexadecimal digits, as raftlock tenant cert prints it", value)
		}
		pins = append(pins, strings.ToLower(value))
	}
	return pins, nil
}

// Dial connects to the tenants' port at addr with the given function, and checks the server's
// certificate. Only ctx limits the handshake.
func (p Pins) Dial(ctx context.Context, addr string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	raw, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13,
		// VerifyConnection replaces the default verification. crypto/tls still checks that the server
		// has the private key.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if pin := Pin(s.PeerCertificates[0].Raw); !slices.Contains(p, pin) {
				return fmt.Errorf("%w: it is %s", ErrWrongServer, pin)
			}
			return nil
		},
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return abruptConn{conn}, nil
}

// abruptConn closes without TLS's close_notify, which can block. The messages of a link have lengths,
// so one that is cut off is noticed.
type abruptConn struct{ *tls.Conn }

// Close implements net.Conn.
func (c abruptConn) Close() error { return c.NetConn().Close() }

// ServerCertificate is the certificate of the tenants' port.
type ServerCertificate struct {
	paths    []string
	contents []string // as OpenServerCertificate has read them
	log      *slog.Logger
	current  atomic.Pointer[tls.Certificate]
	failure  atomic.Pointer[error] // of the last load
}

// OpenServerCertificate reads the PEM files of --tenants-cert and --tenants-key.
func OpenServerCertificate(certFile, keyFile string, log *slog.Logger) (*ServerCertificate, error) {
	s := &ServerCertificate{paths: []string{certFile, keyFile}, log: log}
	var err error
	s.contents, err = filewatch.Read(s.paths...)
	if err := s.load(s.contents, err); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *ServerCertificate) load(contents []string, err error) error {
	var certificate tls.Certificate
	if err == nil {
		certificate, err = keyPair(contents[0], contents[1])
	}
	if err != nil {
		return typed.Flagf("--tenants-cert", "%s, --tenants-key %s: %w", s.paths[0], s.paths[1], err)
	}
	s.current.Store(&certificate)
	s.log.Info("read the certificate of the tenants' port", "pin", s.Pin())
	return nil
}

// Run reads the files again when they change, until ctx ends. Then it returns nil. Open connections
// stay open.
func (s *ServerCertificate) Run(ctx context.Context) error {
	filewatch.Run(ctx, s.contents, func(contents []string, err error) {
		logWarnings(s.log, ServerCertificateWarnings(s.paths[0], s.paths[1]))
		err = s.load(contents, err)
		s.failure.Store(&err)
		if err != nil {
			s.log.Error("cannot reload the certificate of the tenants' port: keeping the previous one", key.Error, err)
		}
	}, s.paths...)
	return nil
}

// Pin returns the pin of the certificate that new connections get.
func (s *ServerCertificate) Pin() string { return Pin(s.current.Load().Certificate[0]) }

// Err says why the newest files were not loaded, or returns nil.
func (s *ServerCertificate) Err() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Secure returns the server's end of a TLS connection, which does its handshake in its first Read.
func (s *ServerCertificate) Secure(conn net.Conn) net.Conn {
	limited := &peekedConn{Conn: conn, left: helloMax}
	return &serverConn{abruptConn{tls.Server(limited, &tls.Config{
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current.Load(), nil },
	})}, limited}
}

// serverConn reads at most helloMax bytes during its handshake, in which a sidecar sends no certificate.
type serverConn struct {
	abruptConn
	limited *peekedConn
}

// Read implements net.Conn.
func (c *serverConn) Read(p []byte) (int, error) {
	if err := c.Handshake(); err != nil {
		return 0, err
	}
	c.limited.left = -1
	return c.Conn.Read(p)
}
