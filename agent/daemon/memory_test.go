package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/uds/limit"
)

// At the limit on a user's memory, that user's new requests are refused, as gRPC and as JSON. But the
// user still renews and releases locks, and opens sessions.
func TestUserAtTheMemoryLimit(t *testing.T) {
	ctx := within(t)
	o := alone(t)
	defer start(t, o)()
	client, err := raftlock.NewClient(raftlock.WithSocket(o.Socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	session, err := client.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = session.Close(ctx) }()
	held, err := session.Lock(ctx, "held")
	if err != nil {
		t.Fatal(err)
	}
	web := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", o.Socket)
	}}}
	defer web.CloseIdleConnections()
	post := func(verb string, status int, says string) {
		t.Helper()
		r, err := web.Post("http://localhost/locks/"+verb, "application/json", strings.NewReader(`{"key":"plain","owner":"me","ttl":"5m"}`))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Body.Close() }()
		if body, _ := io.ReadAll(r.Body); r.StatusCode != status || !strings.Contains(string(body), says) {
			t.Errorf("%s: %d %s", verb, r.StatusCode, body)
		}
	}
	post("acquire", http.StatusOK, "")

	// Each line end counts as much as a line of a header, so these bodies fill the limit with few bytes.
	const lines, counted = 60_000, 60_000 * 128
	for range limit.MemoryDefault/counted + 2 {
		conn, err := net.Dial("unix", o.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, "POST /locks/acquire HTTP/1.1\r\nHost: x\r\nContent-Length: 65536\r\n\r\n"+strings.Repeat("\n", lines))
	}
	for poll := time.NewTicker(5 * time.Millisecond); ; <-poll.C {
		_, err := client.Get(ctx, "held")
		if errors.Is(err, raftlock.ErrRateLimited) && strings.Contains(err.Error(), "128 MiB") {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	post("acquire", http.StatusTooManyRequests, "128 MiB of unfinished requests")
	post("renew", http.StatusOK, "")
	post("release", http.StatusOK, "")
	if err := held.Unlock(ctx); err != nil {
		t.Error(err)
	}
	another, err := client.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	_ = another.Close(ctx)
}
