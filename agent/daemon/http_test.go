package daemon

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/uds"
)

// Handlers use the agent until they have its answer. So run must not return before all
// handlers have returned.
func TestHTTPWaitsForItsHandlers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	entered, release := make(chan struct{}), make(chan struct{})
	s := serverOf(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(entered)
		<-release
	}), slog.New(slog.DiscardHandler), func(_, _ string) {})
	ctx, cancel := context.WithCancel(t.Context())
	ran, answered := make(chan error), make(chan struct{})
	go func() { ran <- s.run(ctx) }()
	go func() {
		defer close(answered)
		if resp, err := http.Get("http://" + l.Addr().String()); err == nil {
			resp.Body.Close()
		}
	}()
	<-entered
	cancel()
	<-answered // the connection was cut
	select {
	case err := <-ran:
		t.Fatalf("run returned before its handler: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	close(release)
	if err := <-ran; err != nil {
		t.Error(err)
	}
}

func TestEveryListenerHasTheSameLimitForHeaders(t *testing.T) {
	o := alone(t)
	o.HTTP, o.MetricsAddr = "127.0.0.1:0", "127.0.0.1:0"
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, d.Run)
	for name, at := range map[string]net.Addr{
		"the socket": &net.UnixAddr{Net: "unix", Name: o.Socket}, "--http": d.http.listener.Addr(), "--metrics-addr": d.metrics.listener.Addr(),
	} {
		for size, want := range map[int]int{
			uds.HTTPHeaderBytesMax - 100:   http.StatusOK,
			uds.HTTPHeaderBytesMax + 8<<10: http.StatusRequestHeaderFieldsTooLarge, // net/http allows a few KiB more
		} {
			if got := statusWithHeader(t, at, size); got != want {
				t.Errorf("%s answers a header of %d bytes with %d, want %d", name, size, got, want)
			}
		}
	}
}

func statusWithHeader(t *testing.T, at net.Addr, size int) int {
	t.Helper()
	conn, err := net.Dial(at.Network(), at.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The write can fail if the agent has already refused the request.
	_, _ = fmt.Fprintf(conn, "GET /healthz HTTP/1.1\r\nHost: localhost\r\nX-Filler: %s\r\n\r\n", strings.Repeat("a", size))
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode
}
