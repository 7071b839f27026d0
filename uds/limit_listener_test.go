package uds

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestLimitListenerRefusesAndLogs(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	l := LimitListener(tcp, 1, slog.New(slog.NewTextHandler(&log, nil)), func(_, _ string) {})
	defer l.Close()
	accepted := make(chan net.Conn, 1)
	go func() {
		for n, err := l.Accept(); err == nil; n, err = l.Accept() {
			accepted <- n
		}
	}()
	connect := func() net.Conn {
		n, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return <-accepted
	}

	first := connect()
	client := http.Client{Timeout: time.Minute}
	answer, err := client.Get("http://" + l.Addr().String() + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if body, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusTooManyRequests || !strings.Contains(string(body), "too many connections: 1 to") {
		t.Errorf("over the limit: %s, %s", answer.Status, body)
	}
	_ = first.Close()
	_ = connect().Close() // the slot is free again
	if !strings.Contains(log.String(), `level=WARN msg="connection not served"`) {
		t.Errorf("the log has %q", log.String())
	}
}
