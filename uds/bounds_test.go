package uds

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

func check(t testing.TB, s *Server) {
	t.Helper()
	if _, err := healthpb.NewHealthClient(dial(t, s)).Check(within(t), &healthpb.HealthCheckRequest{}); err != nil {
		t.Fatal(err)
	}
}

// mustBeClosed waits for the server to close a connection.
func mustBeClosed(t testing.TB, conn net.Conn, what string) {
	t.Helper()
	_ = conn.SetReadDeadline(time.Now().Add(patience))
	_, err := io.Copy(io.Discard, conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s is not closed", what)
	}
}

func mustBeOpen(t testing.TB, conn net.Conn, what string) {
	t.Helper()
	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s: %v", what, err)
	}
}

func TestSilentOnesAreClosedInTime(t *testing.T) {
	s, _ := start(t, Config{FirstBytesTimeout: 30 * time.Millisecond})
	for _, said := range []string{"", "P", "PRI", "PRI * HTTP/2.0\r\n"} {
		conn := dialRaw(t, s)
		_, _ = io.WriteString(conn, said)
		mustBeClosed(t, conn, "one that said "+said)
	}
}

func TestConnectionsAreBounded(t *testing.T) {
	entered := make(chan struct{}, 8)
	s, _ := start(t, Config{Connections: 8, HTTP: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		<-r.Context().Done()
	})})
	const mine = 6 // one user may have three quarters of 8
	var kept []*net.UnixConn
	for range mine {
		conn := dialRaw(t, s)
		kept = append(kept, conn)
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		<-entered
	}
	refused := dialRaw(t, s)
	mustBeClosed(t, refused, "one too many")
	for _, conn := range kept {
		mustBeOpen(t, conn, "one that is served")
	}
	_ = kept[0].Close()
	// The server notices soon that a connection has ended, but not at once.
	for deadline := time.Now().Add(patience); ; {
		conn := dialRaw(t, s)
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		select {
		case <-entered:
			return
		case <-time.After(10 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			t.Fatal("room is not given back")
		}
	}
}

// If an application leaks connections, it can still connect. It does not matter whether
// it sent nothing, a part of a request, or a whole request that was answered.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	for name, said := range map[string]string{
		"silent":    "",
		"idle":      "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
		"half-open": "GET / HTTP/1.1\r\nHo",
		"gRPC":      "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := start(t, Config{Connections: 16, HTTP: http.NotFoundHandler(), FirstBytesTimeout: time.Hour})
			for range 40 {
				conn := dialRaw(t, s)
				_, _ = io.WriteString(conn, said)
			}
			check(t, s)
		})
	}
}

func TestMessagesAreBoundedAndCallsDoNotWait(t *testing.T) {
	open := make(chan struct{})
	s, _ := start(t, Config{
		Register: probe(func(ctx context.Context) error {
			select {
			case <-open:
			case <-ctx.Done():
			}
			return nil
		}).register,
	})
	conn := dial(t, s)
	_, err := healthpb.NewHealthClient(conn).Check(within(t), &healthpb.HealthCheckRequest{Service: strings.Repeat("x", MessageBytesMax)})
	if status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a large message: %v", err)
	}
	for range 1000 { // a connection has no limit that comes before the user's
		call(within(t), t, conn)
	}
	close(open)
	call(within(t), t, conn)
}

// A user cannot make the agent keep any number of unfinished calls, on however many connections.
// A call that ends makes room for another one.
func TestUnfinishedCallsOfAUserAreLimited(t *testing.T) {
	s, _ := start(t, Config{Register: probe(func(ctx context.Context) error { <-ctx.Done(); return nil }).register})
	s.unfinished.most = 3
	ctx, end := context.WithCancel(within(t))
	call(ctx, t, dial(t, s))
	conn := dial(t, s)
	call(within(t), t, conn)
	call(within(t), t, conn)
	another := func() error {
		x, err := conn.NewStream(within(t), &probeDesc.Streams[0], "/test.Probe/Call")
		if err != nil {
			return err
		}
		return x.RecvMsg(&healthpb.HealthCheckRequest{})
	}
	if err := another(); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "3 unfinished calls") {
		t.Errorf("one call too many: %v", err)
	}
	end()
	for err := another(); err != nil; err = another() { // the agent may notice the end later
		if status.Code(err) != codes.ResourceExhausted {
			t.Fatal(err)
		}
	}
}

// A session outlives its connection, and so must the watch that a call began.
func TestWatchOutlivesTheConnection(t *testing.T) {
	type watch struct {
		gone <-chan struct{}
		stop func()
	}
	watches := make(chan watch, 1)
	s, stop := start(t, Config{Register: probe(func(ctx context.Context) error {
		p, _ := PeerFrom(ctx)
		<-ctx.Done() // until the connection has ended
		gone, stop := p.Watch()
		watches <- watch{gone, stop}
		return nil
	}).register})
	c := startChild(t, "stream", s.Addr())
	c.says("closed")
	w := <-watches
	if w.gone == nil || isClosed(w.gone) {
		t.Fatal("no watch of a living process")
	}
	c.kill()
	mustEnd(t, w.gone, "the exit")
	w.stop()
	stop()
}

func TestRunLeavesNothing(t *testing.T) {
	const others = 20
	dir := t.TempDir()
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	before := descriptors(t)
	began := make(chan struct{}, others)
	s, err := Listen(Config{
		Path: filepath.Join(dir, "s"), StopTimeout: 20 * time.Millisecond,
		Register: probe(func(ctx context.Context) error {
			p, _ := PeerFrom(ctx)
			p.Watch() // stop is never called
			began <- struct{}{}
			<-ctx.Done()
			return nil
		}).register,
		HTTP: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			began <- struct{}{}
			<-r.Context().Done()
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()

	var conns []io.Closer
	for range others {
		grpcConn, raw, silent := dial(t, s), dialRaw(t, s), dialRaw(t, s)
		call(ctx, t, grpcConn)
		_, _ = io.WriteString(raw, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		<-began
		<-began
		conns = append(conns, grpcConn, raw, silent)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	for _, c := range conns {
		_ = c.Close()
	}
	if after := descriptors(t); after > before {
		t.Errorf("%d descriptors before, %d after", before, after)
	}
	if got := entries(t, dir); got != "s.lock" {
		t.Errorf("the directory has %s", got)
	}
	if err := s.Run(context.Background()); err == nil {
		t.Error("Run a second time")
	}
}

// descriptors returns the number of open descriptors. The one that it opens for
// counting is always included.
func descriptors(t testing.TB) int {
	t.Helper()
	found, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(found)
}

func TestStopIsGraceful(t *testing.T) {
	let := make(chan struct{})
	s, err := Listen(Config{
		Path: filepath.Join(t.TempDir(), "s"), StopTimeout: patience,
		Register: probe(func(context.Context) error { <-let; return nil }).register,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	stream := call(within(t), t, dial(t, s))
	cancel()
	select {
	case <-done:
		t.Error("Run returns before its handlers")
	case <-time.After(20 * time.Millisecond):
	}
	// The server may need a moment until it refuses new clients.
	for deadline := time.Now().Add(patience); ; {
		conn, err := net.Dial("unix", s.Addr())
		if err != nil {
			break
		}
		_ = conn.Close()
		if time.Now().After(deadline) {
			t.Fatal("a new client is let in")
		}
	}
	close(let)
	if err := stream.RecvMsg(&healthpb.HealthCheckRequest{}); !errors.Is(err, io.EOF) {
		t.Errorf("a call under way: %v", err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// short is a listener that fails a few times, as on a host without free descriptors.
type short struct {
	net.Listener
	failures atomic.Int32
	err      error
}

func (l *short) Accept() (net.Conn, error) {
	if l.failures.Add(-1) >= 0 {
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", l.err)}
	}
	return l.Listener.Accept()
}

func TestAcceptSurvives(t *testing.T) {
	for _, failure := range []error{unix.EMFILE, unix.ENFILE, unix.ENOMEM} {
		t.Run(failure.Error(), func(t *testing.T) {
			l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
			if err != nil {
				t.Fatal(err)
			}
			var log strings.Builder
			listener := &short{Listener: l, err: failure}
			listener.failures.Store(3)
			s, stop := start(t, Config{Listener: listener, Log: slog.New(slog.NewTextHandler(&log, nil))})
			check(t, s)
			stop()
			if n := strings.Count(log.String(), failure.Error()); n != 1 {
				t.Errorf("logged %d times: %s", n, &log)
			}
		})
	}
}

func TestRunFailsWithItsListener(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	listener := &short{Listener: l, err: unix.EBADF}
	listener.failures.Store(1)
	s, err := Listen(Config{Listener: listener})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Run(context.Background()); !errors.Is(err, unix.EBADF) {
		t.Error(err)
	}
}

// net/http would go on after a panic in a handler, but the agent must not.
func TestPanicEndsTheProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	c := startChild(t, "panic", path)
	c.says("listening")
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	err = c.Wait()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 2 || !strings.Contains(c.stderr.String(), "broken invariant") {
		t.Errorf("%v: %s", err, c.stderr.String())
	}
}
