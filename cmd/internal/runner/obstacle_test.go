package runner

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// There is no Client, so asking for a status panics.
func TestWaitingRunAsksAReadyAgentForNoStatus(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: routes, ReadHeaderTimeout: time.Minute}}
	agent.Start()
	defer agent.Close()
	if what := (Waiting{Socket: func() string { return socket }}).obstacle(t.Context()); what != "" {
		t.Errorf("the obstacle is %q", what)
	}
}

func TestOnlyA200IsReady(t *testing.T) {
	for _, answer := range []string{"HTTP/1.1 503 Service Unavailable\r\n\r\n", "HTTP/1.1 404 Not Found\r\n\r\n", "\x00\x00\x06\x04", ""} {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			go func() {
				_, _ = theirs.Read(make([]byte, 1024))
				_, _ = io.WriteString(theirs, answer)
			}()
			began := time.Now()
			if isReady(t.Context(), ours) || time.Since(began) > readyTimeout {
				t.Errorf("%q counts as ready, or took %v", answer, time.Since(began))
			}
		})
	}
}
