package trust

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const agentName = "agent.raftlock.test"

// Two agents with different settings connect to each other, in both directions.
func TestWhoAcceptsWhom(t *testing.T) {
	none := Config{Plaintext: true}
	key := func(numbers ...byte) Config { return Config{KeyFile: keyFile(t, numbers...)} }
	both := func(numbers ...byte) Config { return Config{KeyFile: keyFile(t, numbers...), Plaintext: true} }
	ours, others := newAuthority(t), newAuthority(t)
	cert := func(a *authority, name string) Config { return a.with(t, name, time.Hour) }
	acceptKey := cert(ours, agentName)
	acceptKey.AcceptKey = true
	k := func(n byte) string { return keyProtocol + id(n) }

	for _, test := range []struct {
		name         string
		a, b         Config
		there, back  string // what is proved when a dials b, and when b dials a
		aSays, bSays string // if they are foreign to each other: what each says when a dials b
	}{
		{"no keys", none, none, "", "", "", ""},
		{"the same key", key(1), key(1), k(1), k(1), "", ""},
		{"the same keys", key(1, 2), key(1, 2), k(2), k(2), "", ""},
		{"the same keys in another order", key(1, 2), key(2, 1), k(1), k(2), "", ""},
		{"one key in common", key(1, 2), key(2, 3), k(2), k(2), "", ""},
		{"different keys", key(1), key(2), "", "",
			"the peer does not accept key " + id(1) + ": copy the same key file", "the peer has key " + id(1) + ", and this agent accepts key " + id(2) + ": copy the same key file"},
		{"a key dials none", key(1), none, "", "", "the peer has no key, or is not an agent", "the peer has a key, and this agent has none"},
		{"none dials a key", none, key(1), "", "", "the peer requires a key, and this agent has none", "the peer connects without a key, and this agent requires one"},
		{"plaintext is allowed on both sides", both(1), both(1), k(1), k(1), "", ""},
		{"different keys, and plaintext is allowed", both(1), both(2), "", "", "", ""},
		{"plaintext is allowed on one side", both(1), key(2), "", "", "the peer does not accept key " + id(1), "the peer connects without a key, and this agent requires one"},
		{"certificates", cert(ours, agentName), cert(ours, agentName), certificateProtocol, certificateProtocol, "", ""},
		{"certificates with a URI", cert(ours, "spiffe://example.org/raftlock"), cert(ours, "spiffe://example.org/raftlock"), certificateProtocol, certificateProtocol, "", ""},
		{"another authority", cert(ours, agentName), cert(others, agentName), "", "", "the peer's certificate is refused: x509: certificate signed by unknown authority", "the peer does not accept a certificate"},
		{"the certificate of another service", cert(ours, agentName), cert(ours, "web.test"), "", "", "the peer's certificate is refused: the certificate does not have the name " + agentName, "the peer does not accept a certificate"},
		{"a certificate and a key", cert(ours, agentName), key(1), "", "", "the peer does not accept a certificate", "the peer has a certificate, and this agent accepts key " + id(1)},
	} {
		t.Run(test.name, func(t *testing.T) {
			a, b := open(t, test.a), open(t, test.b)
			there, back := connect(a, b), connect(b, a)
			defer there.close()
			defer back.close()
			if test.aSays == "" {
				if there.dialErr != nil || back.dialErr != nil || there.acceptErr != nil || back.acceptErr != nil {
					t.Fatalf("%+v\n%+v", there, back)
				}
				if there.secured != test.there || back.secured != test.back {
					t.Errorf("secured by %q and %q, want %q and %q", there.secured, back.secured, test.there, test.back)
				}
				return
			}
			if !errors.Is(there.dialErr, ErrForeign) || !strings.HasPrefix(there.dialErr.Error(), test.aSays) {
				t.Errorf("the dialer says %v", there.dialErr)
			}
			if !errors.Is(there.acceptErr, ErrForeign) || !strings.HasPrefix(there.acceptErr.Error(), test.bSays) {
				t.Errorf("the other side says %v", there.acceptErr)
			}
			if !errors.Is(back.dialErr, ErrForeign) || !errors.Is(back.acceptErr, ErrForeign) {
				t.Errorf("in the other direction: %v, %v", back.dialErr, back.acceptErr)
			}
		})
	}
}

// While a cluster moves from one setting to another, some agents have the old one and some
// the new one. In each step all of them must reach each other, so that the order of the hosts
// does not matter.
func TestEachStepOfAMoveKeepsAgentsConnected(t *testing.T) {
	none := Config{Plaintext: true}
	key := func(numbers ...byte) Config { return Config{KeyFile: keyFile(t, numbers...)} }
	both := Config{KeyFile: keyFile(t, 1), Plaintext: true}
	cert := newAuthority(t).with(t, agentName, time.Hour)
	certAndKey := cert
	certAndKey.AcceptKey = true
	for _, move := range []struct {
		name  string
		steps []Config
	}{
		{"a new key below the old one", []Config{key(1), key(1, 2), key(2)}},
		{"a new key above the old one", []Config{key(1), key(2, 1), key(2)}},
		{"from plaintext to a key", []Config{none, both, key(1)}},
		{"from a key to certificates", []Config{key(1), certAndKey, cert}},
	} {
		for i := range len(move.steps) - 1 {
			for _, from := range move.steps[i : i+2] {
				for _, to := range move.steps[i : i+2] {
					sender, receiver := open(t, from), open(t, to)
					c := connect(sender, receiver)
					if c.dialErr != nil || c.acceptErr != nil {
						t.Errorf("%s, step %d: %v, %v", move.name, i+1, c.dialErr, c.acceptErr)
					}
					c.close()
					packet := []byte("packet")
					if len(receiver.Keys()) > 0 {
						packet = sender.Seal(packet)
					}
					if got, err := receiver.Unseal(packet); err != nil || string(got) != "packet" {
						t.Errorf("%s, step %d: %q, %v", move.name, i+1, got, err)
					}
				}
			}
		}
	}
}

// A dialer must not be able to claim a key that it does not have.
func TestAKeyMustBeProved(t *testing.T) {
	server := open(t, Config{KeyFile: keyFile(t, 1)})
	thief := keysOf(t, 2)[0].credential
	thief.protocol = keyProtocol + id(1)
	thief.check = keysOf(t, 1)[0].credential.check
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		conn := tls.Client(near, tlsConfig([]credential{thief}))
		_ = conn.Handshake()
		_, _ = conn.Read(make([]byte, 1))
	}()
	if _, err := server.Accept(far); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "does not have it") {
		t.Errorf("got %v", err)
	}
}

func TestAKeyCanBeDeletedDuringTheProof(t *testing.T) {
	server := open(t, Config{KeyFile: keyFile(t, 1, 2)})
	used := keysOf(t, 1)[0].credential
	check := used.check
	used.check = func(chain []*x509.Certificate, at time.Time) error {
		return errors.Join(server.loadKeys([]string{linesOf(2)}, nil), check(chain, at))
	}
	near, far := net.Pipe()
	defer near.Close()
	go func() { _ = tls.Client(near, tlsConfig([]credential{used})).Handshake() }()
	if _, err := server.Accept(far); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "was deleted") {
		t.Errorf("got %v", err)
	}
}

// A refused dialer that is still sending must learn the reason.
func TestARefusedDialerReadsTheReason(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	server := open(t, Config{KeyFile: keyFile(t, 1)})
	done := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			conn.SetDeadline(time.Now().Add(proofTimeout))
			_, err = server.Accept(conn)
		}
		done <- err
	}()
	client, err := open(t, Config{Plaintext: true}).Dial(t.Context(), listener.Addr().String(), func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Write(make([]byte, 4<<20)); err != nil {
		t.Errorf("write: %v", err)
	}
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, ErrForeign) {
		t.Errorf("read: %v", err)
	}
	if err := <-done; !errors.Is(err, ErrForeign) {
		t.Errorf("accept: %v", err)
	}
}

func TestForeignPeersAreLoggedOnce(t *testing.T) {
	path := keyFile(t, 1)
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		server := open(t, Config{KeyFile: path, Log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		for _, want := range []int{1, 1, 2} {
			connect(open(t, Config{Plaintext: true}), server).close()
			if got := strings.Count(log.String(), "\n"); got != want {
				t.Errorf("%d lines, want %d:\n%s", got, want, log.String())
			}
			time.Sleep(refusalLogInterval / 2)
		}
	})
}

// said is a connection that sends the given bytes and then ends.
type said struct {
	net.Conn
	bytes  io.Reader
	read   int
	closed bool
}

func (s *said) Read(p []byte) (int, error) {
	n, err := s.bytes.Read(p)
	s.read += n
	return n, err
}
func (s *said) Write(p []byte) (int, error)      { return len(p), nil }
func (s *said) Close() error                     { s.closed = true; return nil }
func (s *said) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (s *said) SetWriteDeadline(time.Time) error { return nil }

func TestLittleIsReadBeforeTheProof(t *testing.T) {
	server := open(t, Config{KeyFile: keyFile(t, 1)})
	// The header of a handshake message says that 60,000 bytes follow.
	record := append([]byte{recordHandshake, 3, 1, 0x40, 0, 1, 0, 0xea, 0x60}, make([]byte, 0x4000-4)...)
	conn := &said{bytes: bytes.NewReader(bytes.Repeat(record, 5))}
	if _, err := server.Accept(conn); !errors.Is(err, errTooMuch) || !conn.closed || conn.read > 1+helloMax {
		t.Errorf("got %v after %d bytes, closed: %v", err, conn.read, conn.closed)
	}
}

// FuzzAccept: no bytes without a key are accepted, and none make Accept panic.
func FuzzAccept(f *testing.F) {
	g := open(f, Config{KeyFile: keyFile(f, 1, 2)})
	record := &recorder{}
	_ = tls.Client(record, tlsConfig(g.credentials())).Handshake()
	f.Add(record.Bytes()) // a client hello that names the keys
	f.Add([]byte{recordHandshake, 3, 1, 0, 0})
	f.Add([]byte("PRI * HTTP/2.0\r\n"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		conn := &said{bytes: bytes.NewReader(sent)}
		if _, err := g.Accept(conn); err == nil || !conn.closed {
			t.Errorf("%q: %v, closed: %v", sent, err, conn.closed)
		}
	})
}

// recorder keeps what is written to it.
type recorder struct {
	said
	bytes.Buffer
}

func (r *recorder) Read([]byte) (int, error)    { return 0, io.EOF }
func (r *recorder) Write(p []byte) (int, error) { return r.Buffer.Write(p) }

// closing is a connection whose peer ends it without an answer.
type closing struct {
	net.Conn
	err error
}

func (closing) Write(p []byte) (int, error) { return len(p), nil }
func (c closing) Read([]byte) (int, error)  { return 0, c.err }
func (closing) Close() error                { return nil }

// A handshake that was merely closed does not show that the peer lacks a key. But agents without a key may
// only close or reset, and must still be foreign, or be dialled in plaintext where that is allowed.
func TestClosedHandshake(t *testing.T) {
	for _, end := range []error{io.EOF, syscall.ECONNRESET, syscall.EPIPE} {
		dial := func(context.Context, string) (net.Conn, error) { return closing{err: end}, nil }
		_, err := open(t, Config{KeyFile: keyFile(t, 1)}).Dial(t.Context(), "to", dial)
		if err == nil || strings.Contains(err.Error(), "key") || !errors.Is(err, ErrForeign) {
			t.Errorf("after %v: %v", end, err)
		}
		if _, err := open(t, Config{KeyFile: keyFile(t, 1), Plaintext: true}).Dial(t.Context(), "to", dial); err != nil {
			t.Errorf("after %v, where plaintext is allowed: %v", end, err)
		}
	}
}
