package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry"
)

// runUntilCleanup runs a server or an agent until the test ends.
func runUntilCleanup(t *testing.T, run func(context.Context) error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// askByName sends a request as another host would, with a name in the Host header.
func askByName(t *testing.T, at net.Addr, method, path string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(within(t), method, "http://"+at.String()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host, req.Close = "web-1:7952", true
	req.Header.Set("Accept", "application/openmetrics-text") // with exemplars
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestMetricsAddrShowsNoLocks(t *testing.T) {
	o, ctx := alone(t), within(t)
	tel, err := telemetry.Setup(ctx, telemetry.Config{Instance: o.Name, Log: o.Log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.Shutdown(context.Background()) })
	o.Telemetry, o.MetricsAddr = tel, "127.0.0.1:0"
	o.HTTP, o.HTTPWrites = "127.0.0.1:0", true
	waitForLeader := whenReached(t, &o)
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, d.Run)
	waitForLeader()
	s := openSession(ctx, t, o)
	defer func() { _ = s.Close(ctx) }()
	if _, err := s.Lock(ctx, "payroll"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		method, path string
		status       int
		has          string
	}{
		{"GET", "/healthz", 200, "alive"},
		{"GET", "/readyz", 200, "ready"},
		{"GET", "/metrics", 200, "lock_active_count 1"},
		{"HEAD", "/healthz", 200, ""},
		{"POST", "/metrics", 404, "only GET"},
		{"POST", "/locks/acquire", 404, "only GET"},
		{"GET", "/locks", 404, "only GET"},
		{"GET", "/locks/payroll", 404, "only GET"},
		{"GET", "/metrics/../locks", 404, "only GET"},
		{"GET", "/events", 404, "only GET"},
		{"GET", "/cluster/info", 404, "only GET"},
		{"GET", "/page/cluster", 404, "only GET"},
		{"GET", "/", 404, "only GET"},
	} {
		status, body := askByName(t, d.metrics.listener.Addr(), c.method, c.path)
		if status != c.status || !strings.Contains(body, c.has) || strings.Contains(body, "payroll") {
			t.Errorf("%s %s: %d\n%s", c.method, c.path, status, body)
		}
	}
}

func TestIdleConnectionsKeepNoProbeOut(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := metricsServerOf(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), slog.New(slog.DiscardHandler))
	s.server.ReadHeaderTimeout, s.server.ReadTimeout = 0, 0 // so only the bound closes connections
	runUntilCleanup(t, s.run)
	var idle []net.Conn
	for range metricsConnections {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		idle = append(idle, conn)
	}
	if status, _ := askByName(t, l.Addr(), "GET", "/healthz"); status != http.StatusOK {
		t.Errorf("the probe got %d", status)
	}
	_ = idle[0].SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := idle[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the oldest connection is still open: %v", err)
	}
}
