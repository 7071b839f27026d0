package trust

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc/test/bufconn"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t testing.TB, c Config) *Guard {
	t.Helper()
	g, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func write(t testing.TB, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// linesOf returns a key file with these keys.
func linesOf(numbers ...byte) string {
	var file string
	for _, n := range numbers {
		file += line(n) + "\n"
	}
	return file
}

func keyFile(t testing.TB, numbers ...byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "cluster.key")
	write(t, path, linesOf(numbers...))
	return path
}

// contact is a connection between two agents, or what became of it.
type contact struct {
	client, server     net.Conn
	dialErr, acceptErr error
	dials              int
	// secured is the credential that was proved. It is empty for plaintext.
	secured string
}

func (c *contact) close() {
	for _, conn := range []net.Conn{c.client, c.server} {
		if conn != nil {
			conn.Close()
		}
	}
}

// connect dials from one agent to the other, and sends a byte in each direction. A dialer
// that is refused late gets the error from there.
func connect(from, to *Guard) *contact {
	type accepted struct {
		conn net.Conn
		err  error
	}
	c := &contact{}
	result := make(chan accepted)
	c.client, c.dialErr = from.Dial(context.Background(), "to", func(ctx context.Context, _ string) (net.Conn, error) {
		if c.dials++; c.dials > 1 {
			<-result // of the first attempt
		}
		listener := bufconn.Listen(1 << 16)
		go func() {
			far, err := listener.Accept()
			if err != nil {
				panic(err)
			}
			far.SetDeadline(time.Now().Add(proofTimeout))
			conn, err := to.Accept(far)
			if err == nil {
				_, err = io.CopyN(conn, conn, 1)
				far.SetDeadline(time.Time{})
			}
			result <- accepted{conn, err}
		}()
		return listener.DialContext(ctx)
	})
	if c.dialErr == nil {
		_, _ = c.client.Write([]byte{7}) // fails if the other side has refused and closed already
		_, c.dialErr = io.ReadFull(c.client, make([]byte, 1))
	}
	last := <-result
	c.server, c.acceptErr = last.conn, last.err
	if proved, ok := c.server.(*provedConn); ok {
		c.secured = proved.ConnectionState().NegotiatedProtocol
	}
	return c
}

// authority is a certificate authority of a test.
type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	a := &authority{key: k}
	a.renew(t)
	return a
}

// renew makes a new certificate for the same key.
func (a *authority) renew(t testing.TB) {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now(), NotAfter: time.Now().Add(365 * 24 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	if a.certificate, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
}

func (a *authority) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw}))
}

// issue writes the certificate and the key of an agent into dir, for a config that has them.
func (a *authority) issue(t testing.TB, dir, name string, lifetime time.Duration) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: time.Now(), NotAfter: time.Now().Add(lifetime), DNSNames: []string{name}}
	if u, err := url.Parse(name); err == nil && u.Scheme != "" {
		template.DNSNames, template.URIs = nil, []*url.URL{u}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, k.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "cert.pem"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	write(t, filepath.Join(dir, "key.pem"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
	write(t, filepath.Join(dir, "ca.pem"), a.pem())
}

// with returns a config with a certificate from the authority and the first key.
func (a *authority) with(t testing.TB, name string, lifetime time.Duration) Config {
	t.Helper()
	dir := t.TempDir()
	a.issue(t, dir, name, lifetime)
	return Config{
		KeyFile: keyFile(t, 1), Cert: filepath.Join(dir, "cert.pem"), CertKey: filepath.Join(dir, "key.pem"),
		CA: filepath.Join(dir, "ca.pem"), PeerName: name,
	}
}
