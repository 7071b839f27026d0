package trust

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// writeExpired writes a new certificate that has expired, with its key, and returns its pin.
func writeExpired(t *testing.T, path string) string {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Unix(1, 0), NotAfter: time.Unix(2, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(private)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	if err := os.WriteFile(path, both, 0o600); err != nil {
		t.Fatal(err)
	}
	return Pin(der)
}

func TestOnlyAPinnedServerIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "server.pem")
		first := writeExpired(t, path)
		server, err := OpenServerCertificate(path, path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = server.Run(t.Context()) }()
		network := bufconn.Listen(1 << 20)
		defer network.Close()
		go func() {
			for {
				raw, err := network.Accept()
				if err != nil {
					return
				}
				conn := server.Secure(raw)
				go func() { _, _ = io.Copy(conn, conn); _ = conn.Close() }()
			}
		}()
		echo := func(pins ...string) error {
			conn, err := Pins(pins).Dial(t.Context(), "", func(ctx context.Context, _ string) (net.Conn, error) { return network.DialContext(ctx) })
			if err != nil {
				return err
			}
			defer conn.Close()
			message := make([]byte, 2*unprovedMax) // the limit ends with the handshake
			_, _ = conn.Write(message)
			_, err = io.ReadFull(conn, message)
			return err
		}
		if err := echo(first); err != nil {
			t.Errorf("the pinned certificate: %v", err)
		}
		raw, _ := network.Dial()
		defer raw.Close()
		largeHello := &tls.Config{InsecureSkipVerify: true, NextProtos: slices.Repeat([]string{"a"}, helloMax/2)}
		if tls.Client(raw, largeHello).Handshake() == nil {
			t.Error("a large ClientHello was answered")
		}
		_ = os.WriteFile(path, []byte("damaged"), 0o600)
		time.Sleep(3 * time.Second)
		if err := echo(first); err != nil {
			t.Errorf("after a bad file: %v", err)
		}
		second := writeExpired(t, path)
		time.Sleep(3 * time.Second)
		if err := echo(first, second); err != nil {
			t.Errorf("both pins: %v", err)
		}
		if err := echo(first); !errors.Is(err, ErrWrongServer) || !strings.Contains(err.Error(), second) {
			t.Errorf("the old pin: got %v, want ErrWrongServer with the new pin", err)
		}
	})
}

func TestParsePins(t *testing.T) {
	digits := strings.Repeat("ab", 32)
	if pins, err := ParsePins([]string{"sha256:" + strings.ToUpper(digits)}); err != nil || pins[0] != "sha256:"+digits {
		t.Errorf("got %v, %v", pins, err)
	}
	for _, bad := range []string{"", digits, "sha256:" + digits[2:], "sha256:" + digits + "x"} {
		if _, err := ParsePins([]string{bad}); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
