package hraft

import (
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a healthy server is unreachable for up to half a minute. If that
// hits a majority, nobody leads meanwhile.
//
// When: a NAT or a firewall forgets the pooled connections, and tells neither end. Each of them then
// costs one message its whole timeout.
//
// The repair: if a message stays unanswered, and the server accepts a new connection promptly, the
// older connections to it are closed. Their messages are sent again (fault_closed_connection.go). A
// server that is too busy for the handshake keeps its connections. So does a snapshot. Both time
// limits allow for the round trip to the server.
//
// Tests: TestForgottenConnections, TestForgottenSpares, TestSlowServerGetsFewConnections.

const (
	// silentAfter is how long a message may stay unanswered before a new connection is tried, and how
	// long that may take, if the server is near. It is below the leader's lease, so that the leader stays.
	silentAfter = 400 * time.Millisecond
	// handshakeTrips is how many round trips a new connection takes, for TCP and TLS.
	handshakeTrips = 2
	// tryEvery is how often a new connection to one server is tried. After a replacement, the next
	// try waits for messageTimeout.
	tryEvery = 2 * time.Second
	// unusedMax is how long a connection must be unused before a new connection, to any server, closes
	// it. The pools would otherwise keep their connections to servers that are gone.
	unusedMax = 5 * time.Minute
)

// connections knows the open connections to other servers, and replaces those that are silent.
type connections struct {
	stream      knownStream                                                 // for the connections that test a server
	renewSpares func(fresh *knownConn, timeout time.Duration) (wait func()) // see Transport.renewSpares
	trying      sync.WaitGroup

	mu      sync.Mutex // guards the rest
	closed  bool
	open    map[*knownConn]struct{}
	nextTry map[raft.ServerAddress]time.Time
}

func newConnections(stream Stream) *connections {
	cs := &connections{open: make(map[*knownConn]struct{}), nextTry: make(map[raft.ServerAddress]time.Time)}
	cs.stream = knownStream{namedStream{stream}, cs}
	return cs
}

// knownConn is a connection that is listed in its owner until it is closed.
type knownConn struct {
	net.Conn
	owner *connections
	to    raft.ServerAddress
	made  time.Time
	used  atomic.Int64 // the time of the last write, counted from made
}

func (c *knownConn) markUsed() { c.used.Store(int64(time.Since(c.made))) }

func (c *knownConn) Write(p []byte) (int, error) {
	c.markUsed()
	return c.Conn.Write(p)
}

func (c *knownConn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// knownStream lists the connections that it dials, except those for snapshots.
type knownStream struct {
	namedStream
	owner *connections
}

// Dial implements raft.StreamLayer.
func (s knownStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if strings.HasSuffix(string(to), snapshotMark) {
		return s.namedStream.Dial(to, timeout)
	}
	c, err := s.dialKnown(to, timeout)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s knownStream) dialKnown(to raft.ServerAddress, timeout time.Duration) (*knownConn, error) {
	conn, err := s.namedStream.Dial(to, timeout)
	if err != nil {
		return nil, err
	}
	c := &knownConn{Conn: conn, owner: s.owner, to: to, made: time.Now()}
	for _, unused := range s.owner.add(c) {
		_ = unused.Close()
	}
	return c, nil
}

// add lists a connection, and returns those that are unused.
func (cs *connections) add(c *knownConn) (unused []*knownConn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.open[c] = struct{}{}
	for other := range cs.open {
		if time.Since(other.made)-time.Duration(other.used.Load()) > unusedMax {
			unused = append(unused, other)
		}
	}
	return unused
}

// watch begins to watch a message that is about to be sent. Call answered when it has ended.
func (cs *connections) watch(to raft.ServerAddress, trip time.Duration) (answered func()) {
	sent, done := time.Now(), make(chan struct{})
	// A message that needs a new connection takes four round trips, and must be done before the try is.
	late := time.AfterFunc(max(silentAfter, trip*5/2), func() {
		if !cs.beginTrying() {
			return
		}
		defer cs.trying.Done()
		for !cs.replace(to, trip, sent, done) {
			select {
			case <-time.After(silentAfter):
			case <-done:
				return
			}
		}
	})
	return func() {
		late.Stop()
		close(done)
	}
}

func (cs *connections) beginTrying() bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if !cs.closed {
		cs.trying.Add(1)
	}
	return !cs.closed
}

// replace closes the connections that are older than a message, if the server accepts a new one before
// the message is done. It returns false if it is worth trying again.
func (cs *connections) replace(to raft.ServerAddress, trip time.Duration, sent time.Time, done <-chan struct{}) bool {
	old, due := cs.beginTry(to, sent)
	if len(old) == 0 || !due {
		return len(old) == 0
	}
	timeout := silentAfter + handshakeTrips*trip
	conn, err := cs.stream.dialKnown(to, timeout)
	if err != nil {
		return false
	}
	select {
	case <-done:
		_ = conn.Close()
		return true
	default:
	}
	cs.mu.Lock()
	cs.nextTry[to] = time.Now().Add(messageTimeout)
	cs.mu.Unlock()
	if trip > 0 {
		defer cs.renewSpares(conn, timeout)()
	} else {
		_ = conn.Close()
	}
	for _, c := range old {
		_ = c.Close()
	}
	return true
}

// beginTry returns the connections to a server that were made before the given time, and whether the
// caller may try a new one.
func (cs *connections) beginTry(to raft.ServerAddress, before time.Time) (old []*knownConn, due bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for c := range cs.open {
		if c.to == to && c.made.Before(before) && !cs.closed {
			old = append(old, c)
		}
	}
	now := time.Now()
	maps.DeleteFunc(cs.nextTry, func(_ raft.ServerAddress, at time.Time) bool { return !at.After(now) })
	if _, waits := cs.nextTry[to]; waits || len(old) == 0 {
		return old, false
	}
	cs.nextTry[to] = now.Add(tryEvery)
	return old, true
}

// close waits for the tries that are under way, and prevents new ones.
func (cs *connections) close() {
	cs.mu.Lock()
	cs.closed = true
	cs.mu.Unlock()
	cs.trying.Wait()
}
