package uds

// The server reads connections side by side, so a request whose caller has hung up can be handled
// after that caller's next one. This file tells a handler whether its caller has gone, and gives
// a lower bound for when: the Config.Position at which the caller was last known not to have gone.
// For a new connection, that is when the listener's backlog was last seen empty. A gRPC call keeps the
// bound that its connection had when the call was read, because the connection outlasts a cancelled call.

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// markInterval is how old the bound of an idle connection or listener gets.
	markInterval = time.Second
	// backlogTimeout is how long an answer waits for the listener's backlog to be accepted.
	backlogTimeout = 10 * time.Millisecond
)

// Departure returns a function that reports whether the caller of a request has gone. If so, it
// went after Config.Position had returned after, which is 0 if nothing is known. The function does
// not block. Departure returns nil if the request did not come over a Server's socket.
//
// A caller has gone if it has closed the connection, or cancelled its gRPC call. The first shows at
// once, and the second before any later call on that connection begins. An HTTP caller that has only
// shut down its writing side has not gone, although net/http cancels ctx. A gRPC call on an open
// connection counts as cancelled no earlier than the server has read it.
func Departure(ctx context.Context) func() (after uint64, gone bool) {
	c, ok := connFrom(ctx)
	if !ok {
		return nil
	}
	return func() (uint64, bool) {
		cancelled := !c.isHTTP.Load() && ctx.Err() != nil
		gone := cancelled || !c.peerIsThere()
		if call, isGRPC := ctx.Value(callKey{}).(*meteredCall); isGRPC {
			return call.open, gone
		}
		return c.bound(), gone
	}
}

type prepareKey struct{}

// PrepareAnswer does the work that comes between a handler's return and its answer, which can wait for backlogTimeout. A handler
// that undoes its result if the caller has gone calls it first. It must change nothing else afterwards.
func PrepareAnswer(ctx context.Context) {
	if prepare, ok := ctx.Value(prepareKey{}).(func()); ok {
		prepare()
	}
}

// forAnswer returns the context for a handler that gives one answer. prepare must be called before that is written.
func (a *arrivals) forAnswer(ctx context.Context) (_ context.Context, prepare func()) {
	prepare = sync.OnceFunc(a.mark)
	return context.WithValue(ctx, prepareKey{}, prepare), prepare
}

// mark is the latest position at which a condition held.
type mark struct {
	mu sync.Mutex // guards at
	at uint64
}

func (m *mark) get() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at
}

// advance moves the mark to a position that was read before the call, if the condition holds.
func (m *mark) advance(position uint64, holds func() bool) {
	if position > m.get() && holds() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.at = max(m.at, position)
	}
}

// bound returns a position at which the client had not yet closed the connection.
func (c *conn) bound() uint64 { return c.among.presence.bound(c) }

// peerIsThere asks the kernel whether the other end is still open.
func (c *conn) peerIsThere() bool {
	events, ok := pollNow(c.Conn, unix.POLLOUT)
	return ok && events&unix.POLLHUP == 0
}

// pollNow returns the events of a socket without waiting. ok is false if it is closed, or no socket.
func pollNow(socket any, wanted int16) (events int16, ok bool) {
	s, isSocket := socket.(syscall.Conn)
	if !isSocket {
		return 0, false
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			fds := []unix.PollFd{{Fd: int32(fd), Events: wanted}}
			ok = poll(fds) == nil
			events = fds[0].Revents
		})
	}
	return events, ok
}

func poll(fds []unix.PollFd) error {
	for {
		if _, err := unix.Poll(fds, 0); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// arrivals watches the listener's backlog, and the open connections.
type arrivals struct {
	position    func() uint64
	listener    net.Listener
	connections *connections
	// file is a second descriptor of the listener, or nil. Unlike a net.Listener, it can wait for a
	// client without accepting it.
	file *os.File
	none mark // no client was waiting to be accepted

	mu       sync.Mutex    // guards accepted
	accepted chan struct{} // closed and replaced when a client has been accepted
}

func newArrivals(l net.Listener, position func() uint64, open *connections) *arrivals {
	a := &arrivals{position: position, listener: l, connections: open, accepted: make(chan struct{})}
	if position == nil {
		a.position = func() uint64 { return 0 }
	} else if u, ok := l.(*net.UnixListener); ok {
		a.file, _ = u.File() // without it, the bounds are older, but still true
	}
	return a
}

func (a *arrivals) close() {
	if a.file != nil {
		_ = a.file.Close()
	}
}

func (a *arrivals) nobodyWaits() bool {
	events, ok := pollNow(a.listener, unix.POLLIN)
	return ok && events == 0
}

// await waits for a client, and returns a position from before it connected. That cannot be read
// after Accept, which empties the backlog and so lets the mark advance.
func (a *arrivals) await() uint64 {
	a.none.advance(a.position(), a.nobodyWaits)
	a.mu.Lock()
	close(a.accepted)
	a.accepted = make(chan struct{})
	a.mu.Unlock()
	if a.file != nil {
		if raw, err := a.file.SyscallConn(); err == nil {
			_ = raw.Read(func(uintptr) bool { return !a.nobodyWaits() }) // Accept reports any error
		}
	}
	return a.none.get()
}

// mark advances the bounds of all connections, also of future ones. It is called before each answer is
// written, so that what the caller does next counts as later than its request, on whichever connection.
func (a *arrivals) mark() {
	position := a.position()
	a.markBacklog(position)
	a.connections.presence.mark(position)
}

// markBacklog waits a moment for the backlog to be empty. Otherwise the caller's next connection would
// get the bound of those that wait now.
func (a *arrivals) markBacklog(position uint64) {
	var late <-chan time.Time
	for {
		a.mu.Lock()
		accepted := a.accepted
		a.mu.Unlock()
		if a.none.advance(position, a.nobodyWaits); a.none.get() >= position || a.file == nil {
			return
		}
		if late == nil {
			late = time.After(backlogTimeout)
		}
		select {
		case <-accepted:
		case <-late:
			return
		}
	}
}

// markIdle keeps all bounds recent until ctx ends.
func (s *Server) markIdle(ctx context.Context) {
	for s.config.Position != nil && sleep.For(ctx, markInterval) {
		s.arrivals.mark()
	}
}
