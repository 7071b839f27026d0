package hraft

import (
	"cmp"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (no upstream issue): a follower behind a narrow link never catches up, although it answers
// heartbeats.
//
// When: an append or a snapshot needs longer than its timeout. The library sends it again, at the same
// size and with the same timeout.
//
// The repair: after a timeout, appends to that follower are sent in smaller parts, which grow again while
// they are answered quickly. A snapshot cannot be divided, so it gets more time.
//
// Tests: those in fault_narrow_link_test.go.

const (
	// partBytesMin is the size below which appends are not divided. Nor is a single entry.
	partBytesMin = 64 << 10
	// snapshotDoublingsMax is how often a snapshot's timeout doubles. At first, the library allows
	// messageTimeout for each 256 KiB.
	snapshotDoublingsMax = 3
)

// appendSizes limits the appends to followers behind narrow links.
type appendSizes struct {
	mu     sync.Mutex              // guards limits
	limits map[raft.ServerID]int64 // in bytes; only those below appendBytesMax
}

// split divides an append into what can be sent now, and the rest, which may be nil. It does not change q.
func (s *appendSizes) split(id raft.ServerID, q *raft.AppendEntriesRequest) (part, rest *raft.AppendEntriesRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(firstEntries(q.Entries, cmp.Or(s.limits[id], appendBytesMax)))
	if n == len(q.Entries) {
		return q, nil
	}
	part, rest = new(*q), new(*q)
	part.Entries, rest.Entries = q.Entries[:n], q.Entries[n:]
	rest.PrevLogEntry, rest.PrevLogTerm = q.Entries[n-1].Index, q.Entries[n-1].Term
	// The library would commit whatever the follower has after the part, although nothing has checked that yet.
	part.LeaderCommitIndex = min(q.LeaderCommitIndex, rest.PrevLogEntry)
	return part, rest
}

// record adapts a follower's limit to the result of an append.
func (s *appendSizes) record(id raft.ServerID, q *raft.AppendEntriesRequest, took time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit, limited := s.limits[id]
	switch {
	case err != nil && took >= messageTimeout && bytesOf(q.Entries) > partBytesMin:
		if s.limits == nil {
			s.limits = make(map[raft.ServerID]int64)
		}
		s.limits[id] = max(bytesOf(q.Entries)/4, partBytesMin)
	case limited && err == nil && took < messageTimeout/4:
		if s.limits[id] = max(limit, 2*bytesOf(q.Entries)); s.limits[id] >= appendBytesMax {
			delete(s.limits, id)
		}
	}
}

// snapshotStream stretches the library's deadline for a snapshot, if earlier ones to that server have timed out.
type snapshotStream struct {
	raft.StreamLayer
	doublings sync.Map // an int for each raft.ServerAddress, until a snapshot is answered
}

// Dial implements raft.StreamLayer.
func (s *snapshotStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := s.StreamLayer.Dial(to, timeout)
	if err != nil || !strings.HasSuffix(string(to), snapshotMark) {
		return conn, err
	}
	stored, _ := s.doublings.Load(to)
	doublings, _ := stored.(int)
	return &snapshotConn{conn, s, to, doublings}, nil
}

// snapshotConn carries one snapshot, and its answer.
type snapshotConn struct {
	net.Conn
	of        *snapshotStream
	to        raft.ServerAddress
	doublings int
}

func (c *snapshotConn) SetDeadline(t time.Time) error {
	return c.Conn.SetDeadline(time.Now().Add(time.Until(t) << c.doublings))
}

func (c *snapshotConn) Write(p []byte) (int, error) { return c.noteTimeout(c.Conn.Write(p)) }

func (c *snapshotConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.of.doublings.Delete(c.to)
	}
	return c.noteTimeout(n, err)
}

func (c *snapshotConn) noteTimeout(n int, err error) (int, error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.of.doublings.Store(c.to, min(c.doublings+1, snapshotDoublingsMax))
	}
	return n, err
}
