package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// contacts tracks each follower's last answer and replication progress in this server's latest term
// as leader. The library does not export these. The map stays small: one entry per server.
type contacts struct {
	mu   sync.Mutex // guards the rest
	term uint64
	// begun is when this server first sent something as the leader of the term.
	begun time.Time
	with  map[raft.ServerID]contact
	// unanswered has the appends on their way, without heartbeats, and the server that each is for.
	unanswered map[*raft.AppendEntriesRequest]raft.ServerID
}

// contact is one follower's last answer time and replicated index.
type contact struct {
	// last is when the server last answered. If it has not answered yet, last is when it
	// became a member.
	last     time.Time
	answered bool
	has      uint64 // see Contact
	// receivedAt is when a snapshot last made progress, since the last answer.
	receivedAt time.Time
}

// sends is called before each AppendEntries, and ended after it. The first call in a new term resets
// all contacts.
func (c *contacts) sends(id raft.ServerID, q *raft.AppendEntriesRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if q.Term > c.term {
		c.term, c.begun, c.with = q.Term, time.Now(), make(map[raft.ServerID]contact)
		c.unanswered = make(map[*raft.AppendEntriesRequest]raft.ServerID)
	}
	if q.Term == c.term && q.PrevLogEntry > 0 {
		c.unanswered[q] = id
	}
}

func (c *contacts) ended(q *raft.AppendEntriesRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unanswered, q)
}

// joined resets the time since a server's last answer, because it has become a member or has a new
// address.
func (c *contacts) joined(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.with != nil { // otherwise nothing was sent to anybody yet
		c.with[id] = contact{last: time.Now()}
	}
}

// answered records a server's answer.
func (c *contacts) answered(id raft.ServerID, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if q.Term != c.term {
		return
	}
	now := contact{last: time.Now(), answered: true, has: c.with[id].has}
	if a.Success {
		now.has = max(now.has, q.PrevLogEntry+uint64(len(q.Entries))) // 0 for heartbeats, which name no entry
	}
	c.with[id] = now
}

// receives records that a server is receiving a snapshot. It has answered before, because a heartbeat goes first.
func (c *contacts) receives(id raft.ServerID, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, known := c.with[id]; known && term == c.term {
		x.receivedAt = time.Now()
		c.with[id] = x
	}
}

// of returns a server's contact. A server that has not answered yet counts as silent since this
// leadership began, so that a new leader does not mistake a restarting server for a long-dead one.
func (c *contacts) of(id raft.ServerID) contact {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.with[id]; ok {
		for q, to := range c.unanswered {
			if to == id {
				x.has = min(x.has, q.PrevLogEntry)
			}
		}
		return x
	}
	return contact{last: c.begun}
}

func (c *contacts) silence(id raft.ServerID) time.Duration { return time.Since(c.of(id).last) }

// Contact is what a leader knows of another member.
type Contact struct {
	// Silence is the time since the server's last answer, or 0 if it has answered within
	// HeartbeatTimeout. It is never longer than this leadership, or than the server has been a
	// member. It stays short, but above 0, while the server receives a snapshot.
	Silence time.Duration
	// Has is the index up to which the server has the leader's log. It is 0 until the server has
	// acknowledged entries in this leadership. An answer does not count while an earlier append has
	// none, because raft's replication to the server waits for that.
	Has uint64
}

// Contact returns what this leadership knows of another member.
func (l *Leadership) Contact(id ServerID) Contact {
	x := l.node.contacts.of(id)
	silence := time.Since(x.last)
	if x.answered && silence <= l.node.cfg.HeartbeatTimeout {
		return Contact{Has: x.has}
	}
	return Contact{Silence: max(min(silence, time.Since(x.receivedAt)), 1), Has: x.has}
}
