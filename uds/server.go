package uds

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/reflection"

	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/sleep"
)

// The server pings its clients, because the kernel reports that a process died, but
// not that it was stopped. Clients may ping every 5 s, and need not.
var (
	serverPings  = keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}
	pingsAllowed = keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}
)

// Limits on the memory of one gRPC connection. There are many of them, mostly idle, and a
// Unix socket needs no large window.
const (
	headerBytesMax   = 8 << 10
	readBufferBytes  = 4 << 10
	writeBufferBytes = 32 << 10
	streamWindow     = 256 << 10
	connectionWindow = 1 << 20
)

// acceptPause is how long accept waits when there is no descriptor or memory for a new
// connection.
const acceptPause = 50 * time.Millisecond

// lastAnswers is the grace period, from the last accept, in which a stopping server lets new
// connections get their first answer. It is long because a busy host may delay a client or a
// handler.
const lastAnswers = time.Second

// Server serves one socket. Listen makes it; then either Run or Close has to be
// called.
type Server struct {
	config   Config
	log      *slog.Logger
	claim    *claim // nil if Config.Listener is set
	listener net.Listener
	arrivals *arrivals
	used     atomic.Bool

	connections      *connections
	unfinished       *calls
	grpc             *grpc.Server
	http             *http.Server
	forGRPC, forHTTP *connListener
	health           *health.Server
	// calls counts the connections of HTTP/1.1; gRPC counts its own.
	calls sync.WaitGroup
	// opening counts connections on which nothing was answered yet.
	opening sync.WaitGroup

	// notServed limits how often accept logs that a connection was not served.
	notServed rate.Sometimes
	// accepted is when the last client connected. It needs no mutex: answerLast reads it only after
	// accept has returned.
	accepted time.Time
}

// Listen creates the socket, so that clients can connect. They are served once Run is
// called. Listen returns the errors of Validate, ErrInUse, ErrPathTooLong, ErrNotSocket
// and errors of the kernel. Those about the socket name its path. After any error,
// Listen may be called again.
//
// If there is a socket file at the path and no process listens on it, Listen replaces
// the file. It also creates a lock file beside the socket, such as agent.sock.lock for
// agent.sock, and never removes it. Tools that ask the kernel for the socket's name,
// such as ss, show the name under which it was created, which ends in ".new".
func Listen(c Config) (*Server, error) {
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("listen on a Unix socket: %w", err)
	}
	s := &Server{config: c.withDefaults(), listener: c.Listener, notServed: rate.Sometimes{Interval: time.Second}}
	s.log = s.config.Log.With("component", "uds")
	s.connections = newConnections(s.config.Connections)
	if err := s.connections.presence.start(); err != nil {
		return nil, fmt.Errorf("listen on a Unix socket: %w", err)
	}
	if c.Listener == nil {
		claim, listener, err := listenAt(s.config)
		if err != nil {
			s.connections.presence.stop()
			return nil, fmt.Errorf("listen: %w", err)
		}
		s.claim, s.listener = claim, listener
	}
	s.unfinished = newCalls(append([]string{healthpb.Health_Check_FullMethodName}, c.NeverRefused...))
	s.forGRPC, s.forHTTP = newConnListener(s.listener.Addr()), newConnListener(s.listener.Addr())
	s.arrivals = newArrivals(s.listener, s.config.Position, s.connections)
	s.http = newHTTP(s.config, s.arrivals)
	s.http.ConnState = s.countHTTP
	s.grpc = s.newGRPC()
	return s, nil
}

func (s *Server) newGRPC() *grpc.Server {
	g := grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(handshake{s.config.Memory}),
		grpc.ConnectionTimeout(s.config.FirstBytesTimeout),
		grpc.MaxRecvMsgSize(MessageBytesMax),
		grpc.MaxConcurrentStreams(callsMax),
		grpc.MaxHeaderListSize(headerBytesMax),
		grpc.ReadBufferSize(0), // the meter has the buffer
		grpc.WriteBufferSize(writeBufferBytes),
		experimental.BufferPool(mem.NopBufferPool{}), // the default pool would give a frame up to four times its size
		grpc.ForceServerCodecV2(codec{}),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connectionWindow),
		grpc.KeepaliveParams(serverPings),
		grpc.KeepaliveEnforcementPolicy(pingsAllowed),
		grpc.WaitForHandlers(true),
		grpc.InTapHandle(s.unfinished.begin),
		grpc.ChainUnaryInterceptor(s.serveUnary),
		grpc.ChainStreamInterceptor(refusals(s.config.Refused).meterStream, serveStream),
	}, s.config.GRPC...)...)
	s.health = health.NewServer()
	s.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	healthpb.RegisterHealthServer(meteredServices{g, s.config.Refused}, s.health)
	if s.config.Register != nil {
		s.config.Register(meteredServices{g, s.config.Refused})
	}
	reflection.Register(g)
	return g
}

// Health returns the gRPC health service. Its status is NOT_SERVING until the agent
// sets another one. When Run stops, the status becomes NOT_SERVING again, and can no
// longer be changed.
func (s *Server) Health() *health.Server { return s.health }

// Addr returns the path of the socket: its final name, not the one under which it was
// created.
func (s *Server) Addr() string {
	if s.claim != nil {
		return s.claim.path
	}
	return s.listener.Addr().String()
}

// Close releases what Listen took: the listener, the socket file and its lock. It is
// for a Server that will not Run. If Run or Close was called before, it does nothing.
func (s *Server) Close() error {
	if !s.used.CompareAndSwap(false, true) {
		return nil
	}
	s.stopListening()
	s.grpc.Stop()
	s.connections.presence.stop()
	s.unlock()
	return nil
}

// Run serves clients until ctx ends. Then it first removes the socket file, if the file
// is still its own. Clients that connected before that are still served, unless they
// have sent nothing yet. Run returns nil when all calls have ended, or were cancelled after
// Config.StopTimeout, and all handlers have returned.
//
// If an error makes serving impossible, Run stops in the same way and returns the
// error. Run can be called only once.
func (s *Server) Run(ctx context.Context) error {
	if !s.used.CompareAndSwap(false, true) {
		return errors.New("uds: Run or Close was already called")
	}
	defer s.unlock()
	defer s.connections.presence.stop()
	watching, err := newExits()
	if err != nil {
		s.stopListening()
		s.grpc.Stop()
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Cancelling the context silent disconnects the clients that have sent nothing yet.
	silent, endSilent := context.WithCancel(context.Background())
	defer endSilent()
	var running, routing sync.WaitGroup
	var watchErr error
	running.Go(func() {
		watchErr = watching.run()
		cancel()
	})
	running.Go(func() {
		<-ctx.Done()
		s.stopListening()
	})
	running.Go(func() { s.markIdle(ctx) })
	running.Go(func() { _ = s.grpc.Serve(s.forGRPC) })
	forHTTP := s.config.Memory.HTTP(s.http, s.forHTTP, func(n net.Conn) string { return n.(*conn).peer.Identity() })
	running.Go(func() { _ = s.http.Serve(forHTTP) })
	s.log.Info("serving", "socket", s.Addr(), "kernel", s.config.Kernel)

	refused := handshakelimit.New(refusalsMax)
	err = s.accept(ctx, func(n net.Conn, after uint64) {
		c, err := s.identify(n, after, watching)
		if err == nil {
			routing.Go(func() { s.route(silent, c, watching) })
			return
		}
		s.logNotServed(err)
		refused.Add(n)
		routing.Go(func() {
			refusals(s.config.Refused).refuse(n, err, refusalTimeout)
			refused.Remove(n)
		})
	})
	cancel()
	refused.Close()
	s.answerLast(&running)
	endSilent()
	s.stopServing()
	routing.Wait()
	watching.close()
	running.Wait()
	return errors.Join(err, watchErr)
}

// stopListening refuses new clients. It removes the socket file before it closes the
// listener. Both happen while the path's lock is held.
func (s *Server) stopListening() {
	if s.claim != nil {
		s.claim.remove()
	}
	_ = s.listener.Close()
	s.arrivals.close()
}

func (s *Server) unlock() {
	if s.claim != nil {
		s.claim.unlock()
	}
}

// stopServing ends the calls, and waits for their handlers.
func (s *Server) stopServing() {
	s.health.Shutdown()
	ctx, cancel := context.WithTimeout(context.Background(), s.config.StopTimeout)
	defer cancel()
	cut := context.AfterFunc(ctx, s.grpc.Stop)
	var stopping sync.WaitGroup
	stopping.Go(s.grpc.GracefulStop)
	stopping.Go(func() {
		if s.http.Shutdown(ctx) != nil {
			_ = s.http.Close()
		}
	})
	stopping.Wait()
	if !cut() {
		// The timeout has started a call of Stop, which may still be running. A second
		// call returns only when the server has stopped.
		s.grpc.Stop()
	}
	_, _ = s.forGRPC.Close(), s.forHTTP.Close()
	s.calls.Wait()
}

// answerLast waits at shutdown, for at most lastAnswers, until each accepted connection has had its
// first answer. With systemd socket activation no client is then refused: later ones wait in the
// listen backlog for the next agent.
func (s *Server) answerLast(running *sync.WaitGroup) {
	answered := make(chan struct{})
	running.Go(func() {
		s.opening.Wait() // each is counted until its first answer, or until it is closed
		close(answered)
	})
	select {
	case <-answered:
	case <-time.After(time.Until(s.accepted.Add(lastAnswers))):
	}
}

// countHTTP counts the open HTTP connections, so that stopServing can wait for their handlers.
// http.Server.Close does not wait.
func (s *Server) countHTTP(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.calls.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.calls.Done()
	}
}

// accept hands connections to serve until ctx ends or the listener fails. Each was made after
// Config.Position had returned after.
func (s *Server) accept(ctx context.Context, serve func(n net.Conn, after uint64)) error {
	var reserve spare
	defer reserve.free()
	for {
		reserve.keep()
		after := s.arrivals.await()
		n, err := s.listener.Accept()
		switch {
		case ctx.Err() != nil && err != nil:
			return nil
		case outOfResources(err):
			// Retry after a pause: connections that end meanwhile free descriptors and memory.
			err = s.connections.shortage(err)
			s.logNotServed(err)
			if !reserve.refuseNext(s.listener, err, s.config.Refused) && !sleep.For(ctx, acceptPause) {
				return nil
			}
			continue
		case err != nil:
			return fmt.Errorf("accept at %s: %w", s.Addr(), err)
		}
		s.accepted = time.Now()
		serve(n, after)
	}
}

// identify finds out which process connected, and applies the connection limits.
func (s *Server) identify(n net.Conn, after uint64, watching *exits) (*conn, error) {
	u, err := asUnixConn(n)
	if err != nil {
		return nil, err
	}
	peer, err := s.config.Kernel.peerOf(u, watching)
	if outOfResources(err) {
		err = s.connections.shortage(err)
	}
	if err != nil {
		return nil, err
	}
	s.opening.Add(1)
	c := &conn{Conn: n, fd: -1, peer: peer, among: s.connections, seen: lastSeen{bound: after}, answered: sync.OnceFunc(s.opening.Done)}
	if raw, err := u.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { c.fd = int32(fd) })
	}
	if err := s.connections.add(c); err != nil {
		c.answered()
		peer.release()
		return nil, fmt.Errorf("pid %d is refused: %w", peer.PID, err)
	}
	return c, nil
}

// linesFirstBytes are the bytes that begin JSON lines, and no HTTP request: a JSON object, white space,
// and the byte order marks of UTF-8 and UTF-16.
const linesFirstBytes = "{ \t\r\n\xef\xfe\xff"

// route detects the protocol from the first bytes: HTTP/2 goes to gRPC, a JSON object to
// Config.Lines, and anything else to HTTP/1.1. It closes the connection if the bytes do not arrive
// before Config.FirstBytesTimeout or the end of silent.
func (s *Server) route(silent context.Context, c *conn, watching *exits) {
	stop := context.AfterFunc(silent, func() { _ = c.Close() })
	var first [3]byte
	_ = c.SetReadDeadline(time.Now().Add(s.config.FirstBytesTimeout))
	c.watchSentPidfd(watching)
	_, err := io.ReadFull(c.Conn, first[:])
	stop()
	if err == nil {
		err = c.SetReadDeadline(time.Time{})
	}
	if err != nil {
		_ = c.Close()
		return
	}
	c.unread = first[:]
	switch {
	case string(first[:]) == "PRI":
		s.forGRPC.offer(c)
	case strings.IndexByte(linesFirstBytes, first[0]) >= 0 && s.config.Lines != nil:
		s.serveLines(silent, c)
	default:
		c.isHTTP.Store(true)
		s.forHTTP.offer(c)
	}
}

// serveLines serves a connection of JSON lines. It counts as one call, for as long as it lasts.
func (s *Server) serveLines(ctx context.Context, c *conn) {
	defer func() { _ = c.Close() }()
	end, ok := c.begin()
	if !ok {
		return
	}
	defer end()
	account := s.config.Memory.Open(c.peer.Identity(), func(string) { _ = c.Close() })
	defer account.Close()
	s.config.Lines(account.Context(context.WithValue(ctx, connKey{}, c)), c)
}

// logNotServed logs why a connection was not served, once a second at most.
func (s *Server) logNotServed(err error) {
	s.notServed.Do(func() { s.log.Warn("connection not served", "socket", s.Addr(), "err", err) })
}

// outOfResources reports whether the process or the host has no descriptor or memory left,
// or the client was gone before it was accepted.
func outOfResources(err error) bool {
	return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOBUFS) ||
		errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.ECONNABORTED)
}
