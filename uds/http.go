package uds

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"time"
)

// HTTPHeaderBytesMax limits the headers of an HTTP/1.1 request, on the socket and on the agent's TCP ports.
const HTTPHeaderBytesMax = 32 << 10

// Limits of an HTTP/1.1 connection.
const (
	httpHeaderTimeout = 10 * time.Second
	httpIdleTimeout   = 2 * time.Minute
)

func newHTTP(c Config, a *arrivals) *http.Server {
	return &http.Server{
		Handler:           serveHTTP(c.HTTP, a),
		ReadHeaderTimeout: httpHeaderTimeout,
		IdleTimeout:       httpIdleTimeout,
		MaxHeaderBytes:    HTTPHeaderBytesMax,
		ErrorLog:          slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, n net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, n)
		},
	}
}

// serveHTTP calls conn.begin and end around a request.
func serveHTTP(next http.Handler, a *arrivals) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer crash()
		c, _ := connFrom(r.Context())
		end, ok := c.begin()
		if !ok {
			return
		}
		defer end()
		ctx, prepare := a.forAnswer(r.Context())
		next.ServeHTTP(w, r.WithContext(ctx))
		prepare() // a short answer is still in its buffer
	})
}

// crash turns a handler's panic into a process exit; net/http would recover from it. The handler
// may have left a mutex locked, and a broken agent must not keep renewing leases.
func crash() {
	v := recover()
	if v == nil {
		return
	}
	if v == http.ErrAbortHandler {
		panic(v)
	}
	stack := debug.Stack()
	go panic(fmt.Sprintf("%v\n\n%s", v, stack))
	select {} // wait until the panic has ended the process
}

func notImplemented(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "This socket speaks gRPC only; there is no HTTP/1.1 API here.", http.StatusNotImplemented)
}
