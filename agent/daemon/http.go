package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/uds"
	"github.com/raftlock/raftlock/uds/httpapi"
	"github.com/raftlock/raftlock/uds/limit"
)

// Limits of the HTTP listener.
const (
	httpTimeout = 10 * time.Second
	// Idle connections use up httpConnections, so they are closed soon.
	httpIdle        = 5 * time.Second
	httpConnections = 1024
	// metricsConnections is plenty for scrapers and probes.
	metricsConnections = 128
)

// httpServer serves one TCP listener: that of --http, or that of --metrics-addr.
type httpServer struct {
	listener net.Listener
	server   *http.Server
	calls    sync.WaitGroup // open connections: net/http does not wait for handlers
}

// httpIdentity is the user name shared by all TCP callers, because the kernel cannot identify them.
const httpIdentity = "http"

// overHTTP marks the contexts of requests over TCP.
type overHTTP struct{}

// jsonAPI returns the JSON handler of one listener.
func (d *Daemon) jsonAPI(tcp bool) http.Handler {
	serve := d.opt.Telemetry.Instruments().HTTP(httpapi.New(d.httpConfig(tcp)))
	return d.opt.Telemetry.Traced(serve, tracedPath)
}

func (d *Daemon) httpConfig(tcp bool) httpapi.Config {
	return httpapi.Config{
		API: d.api.Server(), OwnStatus: d.local.OwnStatus, Started: d.local.Started, Metrics: d.opt.Telemetry.Handler(), Now: time.Now, TCP: tcp, Writes: d.opt.HTTPWrites,
		Latency: d.latency,
	}
}

// latency returns how fast this agent answered during the last hour, for its web page.
func (d *Daemon) latency() []httpapi.Minute {
	all := []httpapi.Minute{}
	for _, m := range d.opt.Telemetry.Instruments().LastHour(time.Now()) {
		all = append(all, httpapi.Minute{Start: m.Start, Count: m.Count, Median: m.Median.Seconds(), Slow: m.Slow.Seconds()})
	}
	return all
}

// tracedPath reports whether requests for a path are traced. Lock and cluster requests are; scrapes
// and health checks are not.
func tracedPath(path string) bool {
	return strings.HasPrefix(path, "/locks") || strings.HasPrefix(path, "/cluster")
}

// serverOf returns the server for --http.
func serverOf(l net.Listener, handler http.Handler, log *slog.Logger, refused func(rpc, reason string)) *httpServer {
	s := newHTTPServer(l, handler, log)
	memory := limit.NewMemory(limit.MemoryDefault, log)
	s.listener = memory.HTTP(s.server, uds.LimitListener(l, httpConnections, log, refused), func(net.Conn) string { return httpIdentity })
	return s
}

// metricsServerOf returns the server for --metrics-addr. At its connection limit it closes the
// oldest connection. Otherwise idle connections could block a liveness probe and get the agent
// restarted.
func metricsServerOf(l net.Listener, handler http.Handler, log *slog.Logger) *httpServer {
	s := newHTTPServer(l, handler, log)
	open, count := handshakelimit.New(metricsConnections), s.server.ConnState
	s.server.ConnState = func(conn net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			open.Add(conn)
		case http.StateClosed:
			open.Remove(conn)
		}
		count(conn, state)
	}
	return s
}

func newHTTPServer(l net.Listener, handler http.Handler, log *slog.Logger) *httpServer {
	s := &httpServer{listener: l}
	s.server = &http.Server{
		Handler: handler, ReadHeaderTimeout: httpTimeout, ReadTimeout: httpTimeout, WriteTimeout: httpTimeout,
		IdleTimeout: httpIdle, MaxHeaderBytes: uds.HTTPHeaderBytesMax,
		BaseContext: func(net.Listener) context.Context {
			// net/http derives a context for each connection, which ends with the
			// connection.
			return context.WithValue(context.Background(), overHTTP{}, true)
		},
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				s.calls.Add(1)
			case http.StateClosed, http.StateHijacked:
				s.calls.Done()
			}
		},
	}
	return s
}

// run serves until ctx ends. Then it closes all connections and waits for the
// handlers.
func (s *httpServer) run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = s.server.Close() })
	defer stop()
	err := s.server.Serve(s.listener)
	_ = s.server.Close()
	s.calls.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// reportHealth tells the gRPC health service and the log whether the agent reaches a
// leader, whenever that changes.
func (d *Daemon) reportHealth(ctx context.Context) error {
	last := api.Reason_REASON_UNSPECIFIED
	reached := d.opt.Reached
	for {
		changed := d.local.Sessions().ReachChanged()
		if now := d.local.Reach(); now != last {
			status := healthpb.HealthCheckResponse_NOT_SERVING
			if now == api.Reason_REASON_OK {
				status = healthpb.HealthCheckResponse_SERVING
			}
			d.app.Health().SetServingStatus("", status)
			d.app.Health().SetServingStatus(api.RaftLock_ServiceDesc.ServiceName, status)
			if now == api.Reason_REASON_OK {
				d.log.Info("leader is reachable: locks are available")
			} else if last != api.Reason_REASON_UNSPECIFIED { // every agent starts without a leader
				d.log.Info("no leader is reachable: locks are unavailable", key.Reason, reasons.Name(now))
			}
			last = now
			if now == api.Reason_REASON_OK && reached != nil {
				reached()
				reached = nil
			}
		}
		select {
		case <-ctx.Done():
			d.app.Health().Shutdown()
			return nil
		case <-changed:
		}
	}
}
