package hraft

import (
	"bufio"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Followers send each other nothing. So a candidate needs a new connection for each vote, and a new
// leader for its first appends. Between continents, those handshakes outlast the leader's lease. A spare
// is a connection that is made beforehand, and on which nothing is sent until it is needed.

// KeepSpares makes sure that there are connections to a server for an election, and for a full pipeline
// after it. It returns when the missing ones are made or have failed. Call it regularly: it replaces
// those that were used or closed. Calls for the same server must not overlap.
func (t *Transport) KeepSpares(id raft.ServerID, at raft.ServerAddress) {
	addr, _ := t.addressOf(id, at)
	var both sync.WaitGroup
	both.Go(func() { t.librarySpares.fill(serverAt(id, addr), 1) })
	both.Go(func() { t.appendSpares.fill(serverAt(id, addr), connectionsMax) })
	both.Wait()
}

// WatchQuestion treats a question that travels on another connection like one of Raft's messages: if it
// stays unanswered, the connections to that server may be replaced (fault_silent_connection.go). A spare
// cannot show by itself that a firewall has forgotten it.
func (t *Transport) WatchQuestion(id raft.ServerID, at raft.ServerAddress) (ended func()) {
	addr, _ := t.addressOf(id, at)
	return t.conns.watch(serverAt(id, addr), t.sender.TripTo(id))
}

// renewSpares is for a server whose connections are about to be closed, which often precedes an election.
// It keeps a new connection for the vote, and begins to make those for appends.
func (t *Transport) renewSpares(fresh *knownConn, timeout time.Duration) (wait func()) {
	if !t.librarySpares.add(fresh) {
		_ = fresh.Close()
	}
	return t.appendSpares.dialSpares(fresh.to, connectionsMax, timeout)
}

// spareStream is a stream whose Dial returns a spare if there is one.
type spareStream struct {
	knownStream
	watching sync.WaitGroup

	mu     sync.Mutex // guards the rest
	closed bool
	spares []*spare
}

// spare is read by a goroutine until it is taken, to notice if the other server closes it.
type spare struct {
	*knownConn
	unread    *bufio.Reader // keeps the greeting
	readEnded chan error    // capacity 1
}

func (c *spare) Read(p []byte) (int, error) { return c.unread.Read(p) }

// Dial implements raft.StreamLayer.
func (s *spareStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	for {
		c := s.remove(func(c *spare) bool { return c.to == to })
		if c == nil {
			return s.knownStream.Dial(to, timeout)
		}
		_ = c.SetReadDeadline(time.Now()) // if this fails, the read does too
		if errors.Is(<-c.readEnded, os.ErrDeadlineExceeded) && c.SetReadDeadline(time.Time{}) == nil {
			return c, nil
		}
		_ = c.Close()
	}
}

func (s *spareStream) fill(to raft.ServerAddress, want int) {
	s.mu.Lock()
	for _, c := range s.spares {
		if c.to == to {
			c.markUsed() // see unusedMax
			want--
		}
	}
	s.mu.Unlock()
	s.dialSpares(to, want, messageTimeout)()
}

func (s *spareStream) dialSpares(to raft.ServerAddress, count int, timeout time.Duration) (wait func()) {
	var dialling sync.WaitGroup
	for range count {
		dialling.Go(func() {
			if conn, err := s.dialKnown(to, timeout); err == nil && !s.add(conn) {
				_ = conn.Close()
			}
		})
	}
	return dialling.Wait
}

// add makes a connection a spare. It returns false after closeSpares.
func (s *spareStream) add(conn *knownConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	const moreThanArrives = len(appendsGreeting) + 1
	c := &spare{knownConn: conn, unread: bufio.NewReaderSize(conn, moreThanArrives), readEnded: make(chan error, 1)}
	s.spares = append(s.spares, c)
	s.watching.Go(func() {
		_, err := c.unread.Peek(moreThanArrives)
		c.readEnded <- err
		if s.remove(func(other *spare) bool { return other == c }) != nil {
			_ = c.Close()
		}
	})
	return true
}

// remove returns the first spare that matches, or nil. The caller then owns it.
func (s *spareStream) remove(matches func(*spare) bool) *spare {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.spares, matches)
	if i < 0 {
		return nil
	}
	c := s.spares[i]
	s.spares = slices.Delete(s.spares, i, i+1)
	return c
}

func (s *spareStream) closeSpares() {
	s.mu.Lock()
	spares := s.spares
	s.closed, s.spares = true, nil
	s.mu.Unlock()
	for _, c := range spares {
		_ = c.Close()
	}
	s.watching.Wait()
}
