package uds

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// Reasons to refuse a connection.
var (
	errFull     = errors.New("too many connections")
	errFullUser = errors.New("too many connections of one user")
)

// reserved is the number of extra connections for root and the agent's own user, so that operators
// and health probes can connect at the limit.
const reserved = 16

// connections limits the number of open connections, in total and per user. At a limit, a new
// connection replaces the one that has been idle for longest, whose client can reconnect. A program
// that leaks idle connections therefore cannot lock others out.
type connections struct {
	max, userMax int
	advice       string // what to do when a limit is reached
	own          uint32
	presence     presence // its mutex is locked after mu

	// mu guards the rest, and the fields requests and idleSince of each conn.
	mu    sync.Mutex
	open  map[*conn]struct{}
	users map[uint32]int
	// named is the last result of culprit.
	named   string
	namedAt time.Time
}

func newConnections(most int) *connections {
	return &connections{
		max:     most,
		userMax: max(1, most/4*3),
		advice:  adviceAtLimit(DescriptorsMax()),
		own:     uint32(os.Geteuid()),
		open:    make(map[*conn]struct{}),
		users:   make(map[uint32]int),
	}
}

// adviceAtLimit returns the cure for too many connections, for an agent that could open this many
// files at its start. More files help only until they allow ConnectionsDefault.
func adviceAtLimit(files int) string {
	const enough = ConnectionsDefault * filesPerConnection
	if files < enough {
		return fmt.Sprintf("the limit is this low because the agent may open only %d files: "+
			"unless one process leaks connections, raise the agent's LimitNOFILE (ulimit -n) to at least %d, and restart it", files, enough)
	}
	return "this limit cannot be raised: share one client within each process and close unused ones, or run fewer processes on this host"
}

// add adds a new connection, and may close an idle one to make room.
func (l *connections) add(c *conn) error {
	replaced, err := l.admit(c)
	if replaced != nil {
		_ = replaced.Close()
	}
	return err
}

func (l *connections) admit(c *conn) (replaced *conn, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	uid, most := c.peer.UID, l.max
	if uid == 0 || uid == l.own {
		most += reserved
	}
	switch {
	case l.users[uid] >= l.userMax:
		if replaced = l.longestIdle(func(other *conn) bool { return other.peer.UID == uid }); replaced == nil {
			return nil, fmt.Errorf("%w: %s has %d, which is the limit; %s; %s", errFullUser, c.peer.Identity(), l.userMax, l.culprit(), l.advice)
		}
	case len(l.open) >= most:
		if replaced = l.longestIdle(func(*conn) bool { return true }); replaced == nil {
			return nil, fmt.Errorf("%w: %d are in use, which is the limit; %s; %s", errFull, len(l.open), l.culprit(), l.advice)
		}
	}
	if replaced != nil {
		l.drop(replaced)
	}
	l.open[c] = struct{}{}
	l.users[uid]++
	l.presence.add(c)
	c.idleSince = time.Now()
	return replaced, nil
}

// longestIdle returns the connection that has been idle for longest, or nil. The caller holds mu.
func (l *connections) longestIdle(among func(*conn) bool) (found *conn) {
	for c := range l.open {
		if c.requests == 0 && among(c) && (found == nil || c.idleSince.Before(found.idleSince)) {
			found = c
		}
	}
	return found
}

// begin notes that a request is in flight on c, until end is called.
func (l *connections) begin(c *conn) (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.requests++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		c.requests--
		c.idleSince = time.Now()
	}
}

// remove removes a closed connection. It is idempotent.
func (l *connections) remove(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(c)
}

// drop is remove for callers that hold mu.
func (l *connections) drop(c *conn) {
	if _, ok := l.open[c]; !ok {
		return
	}
	delete(l.open, c)
	l.presence.remove(c)
	if l.users[c.peer.UID]--; l.users[c.peer.UID] == 0 {
		delete(l.users, c.peer.UID)
	}
}
