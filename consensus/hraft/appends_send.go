package hraft

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// An append is Raft's message AppendEntries: new entries of the log, or a heartbeat. Each commit
// needs one for each follower. The library encodes it by reflection, and that takes a good part of
// the CPU time of a commit. So appends have connections and a format of their own
// (appends_format.go, decision 0022).
//
// The library's transport still carries all other messages. It also carries appends that are too
// large for the format, and those for a server that has refused the connection.

// askAgainAfter is how long we fall back to the library's transport after a server has refused the
// dedicated AppendEntries connection.
const askAgainAfter = 10 * time.Second

// errUseLibrary means that an append was not sent, and that the library's transport has to send it.
var errUseLibrary = errors.New("AppendEntries must fall back to the Raft library's transport")

// appendSender sends appends to other servers. Its methods are safe for concurrent use.
type appendSender struct {
	stream raft.StreamLayer

	mu     sync.Mutex // guards the rest
	closed bool
	// peers has an entry for each address that each server has had.
	peers map[raft.ServerAddress]appendPeer
}

type appendPeer struct {
	idle    []*appendConn // at most connectionsMax
	refused time.Time     // when the server last refused a connection
}

// appendConn is a dedicated AppendEntries connection. It has one request in flight at a time.
type appendConn struct {
	net.Conn
	answers *bufio.Reader
	request []byte // the last request; its buffer is reused
}

// send sends an append and waits for its answer. It drops one whose leader is deposed by the time there is
// a working connection: the follower would take it for a sign of life, and put off the election.
func (s *appendSender) send(to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse, deposed func(term uint64) bool) error {
	c, err := s.take(to)
	if err != nil {
		return err
	}
	if deposed(q.Term) {
		s.keep(to, c)
		return raft.ErrLeadershipLost
	}
	err = c.exchange(q, a)
	if err != nil && !errors.Is(err, errUseLibrary) {
		// Close the connection: a late response would be mistaken for the response to the next
		// request.
		_ = c.Close()
		return err
	}
	s.keep(to, c)
	return err
}

func (c *appendConn) exchange(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	var fits bool
	if c.request, fits = putRequest(c.request, q); !fits {
		return errUseLibrary
	}
	if err := c.SetDeadline(time.Now().Add(messageTimeout)); err != nil {
		return err
	}
	if _, err := c.Write(c.request); err != nil {
		return err
	}
	m, err := readMessage(c.answers)
	if err != nil {
		return err
	}
	return getAnswer(m, a)
}

// take returns an idle connection from the pool, or dials a new one.
func (s *appendSender) take(to raft.ServerAddress) (*appendConn, error) {
	s.mu.Lock()
	p := s.peers[to]
	if last := len(p.idle) - 1; last >= 0 {
		defer s.mu.Unlock()
		s.peers[to] = appendPeer{p.idle[:last], p.refused}
		return p.idle[last], nil
	}
	s.mu.Unlock()
	if time.Since(p.refused) < askAgainAfter {
		return nil, errUseLibrary
	}
	return s.dial(to)
}

// dial opens a new AppendEntries connection. It returns errUseLibrary if the peer closes it or
// sends the wrong greeting, as agents without a running Raft server do.
func (s *appendSender) dial(to raft.ServerAddress) (*appendConn, error) {
	conn, err := s.stream.Dial(to, messageTimeout)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(messageTimeout)) // if this fails, the read does too
	greeting := make([]byte, len(appendsGreeting))
	if _, err = io.ReadFull(conn, greeting); err == nil && string(greeting) == appendsGreeting {
		return &appendConn{Conn: conn, answers: bufio.NewReader(conn)}, nil
	}
	_ = conn.Close()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, err // the library's transport would only time out too
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers[to] = appendPeer{s.peers[to].idle, time.Now()}
	return nil, errUseLibrary
}

// keep returns a connection to the pool, or closes it if the pool is full.
func (s *appendSender) keep(to raft.ServerAddress, c *appendConn) {
	s.mu.Lock()
	p := s.peers[to]
	kept := !s.closed && len(p.idle) < connectionsMax
	if kept {
		s.peers[to] = appendPeer{append(p.idle, c), p.refused}
	}
	s.mu.Unlock()
	if !kept {
		_ = c.Close()
	}
}

// close closes the idle connections. Busy ones are closed when their request ends.
func (s *appendSender) close() {
	s.mu.Lock()
	peers := s.peers
	s.closed, s.peers = true, make(map[raft.ServerAddress]appendPeer)
	s.mu.Unlock()
	for _, p := range peers {
		for _, c := range p.idle {
			_ = c.Close()
		}
	}
}
