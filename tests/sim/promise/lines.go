//go:build stepwise

package promise

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/local/lines"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// line is a message of docs/protocol.md.
type line struct {
	Op      string `json:"op,omitempty"`
	ID      uint64 `json:"id,omitempty"`
	Key     string `json:"key,omitempty"`
	TTL     int64  `json:"ttl_ms,omitempty"`
	Now     int64  `json:"now,omitempty"`
	Until   *int64 `json:"until,omitempty"`
	Locks   []line `json:"locks,omitempty"`
	Name    string `json:"name,omitempty"`
	Shared  bool   `json:"shared,omitempty"`
	AtLeast int64  `json:"hold_at_least_ms,omitempty"`
	Token   uint64 `json:"token,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

func (m line) String() string {
	m.Key = ""
	text, _ := json.Marshal(m)
	return string(text)
}

var (
	linesKey = strings.Repeat("k", 32)
	linesID  = lines.SessionID(linesKey)
)

// linesClient keeps the duties of docs/protocol.md, as the clients for Node.js and Java do. Unlike the
// other parts, it is not the product's code.
type linesClient struct {
	w        *world
	until    int64
	lastID   uint64
	ids      map[uint64]*linesLock // until their "gone"
	handles  [len(names)]uint64
	welcomed bool
	over     bool
	changed  time.Duration // the true time at which the unanswered "change" was sent
	unsent   []line
}

type linesLock struct {
	lock     int
	token    uint64
	frozen   int64
	unlocked bool
}

func newLinesClient(w *world) client { return &linesClient{w: w, ids: map[uint64]*linesLock{}} }

func (*linesClient) session() fsm.ID           { return linesID }
func (c *linesClient) opened() bool            { return c.welcomed }
func (c *linesClient) ended() bool             { return c.over }
func (c *linesClient) disconnected()           { c.changed = 0 }
func (c *linesClient) deadline() time.Duration { return time.Duration(c.until) * time.Millisecond }
func (c *linesClient) now() int64              { return c.w.clientClock().Milliseconds() }
func (c *linesClient) send(m line)             { c.unsent = append(c.unsent, m) }

func (c *linesClient) connect(s *stream) {
	s.socket = &socket{conn: lines.NewStepwise(c.w.agentClock)}
	c.lastID++
	hello := line{Op: "hello", ID: c.lastID, Key: linesKey, TTL: c.w.scenario.ttl.Milliseconds(), Now: c.now()}
	if c.lastID > 1 {
		hello.Until = new(c.until)
	}
	c.unsent = []line{hello}
	for _, id := range slices.Sorted(maps.Keys(c.ids)) {
		l := c.ids[id]
		c.unsent[0].Locks = append(c.unsent[0].Locks, line{ID: id, Name: names[l.lock], Token: l.token})
		if l.unlocked {
			c.giveBack(id)
		}
	}
}

func (c *linesClient) flush(s *stream) {
	s.socket.up, c.unsent = append(s.socket.up, c.unsent...), nil
}

func (c *linesClient) wake() {
	c.expire()
	c.send(line{Op: "ping", Now: c.now()})
}

func (c *linesClient) acquire(lock int) {
	c.lastID++
	c.handles[lock], c.ids[c.lastID] = c.lastID, &linesLock{lock: lock, frozen: math.MaxInt64}
	terms := c.w.scenario.termsOf(lock)
	c.send(line{Op: "lock", ID: c.lastID, Name: names[lock],
		Shared: terms.GetMode() == command.Mode_MODE_SHARED, AtLeast: time.Duration(terms.GetLeastNanos()).Milliseconds()})
}

// handle returns nil if the application has no use for the lock any more.
func (c *linesClient) handle(lock int) *linesLock {
	if l := c.ids[c.handles[lock]]; l != nil && !l.unlocked {
		return l
	}
	return nil
}

func (c *linesClient) waiting(lock int) bool {
	return c.handle(lock) != nil && c.handle(lock).token == 0
}
func (c *linesClient) unlock(lock int) { c.giveBack(c.handles[lock]) }

func (c *linesClient) hold(lock int) hold {
	l := c.handle(lock)
	if l == nil {
		return hold{}
	}
	return hold{seq: c.handles[lock], token: l.token, deadline: time.Duration(min(c.until, l.frozen)) * time.Millisecond,
		shared: c.w.scenario.termsOf(lock).GetMode() == command.Mode_MODE_SHARED}
}

func (c *linesClient) giveBack(id uint64) {
	c.ids[id].unlocked = true
	c.send(line{Op: "unlock", ID: id, Token: c.ids[id].token})
}

func (c *linesClient) expire() {
	for lock := range names {
		if l := c.handle(lock); l != nil && l.token != 0 && c.now() >= min(c.until, l.frozen) {
			c.unlock(lock)
		}
	}
}

// restartMinimum lets the minimum time of the first lock begin again.
func (c *linesClient) restartMinimum() {
	c.changed = c.w.now
	c.send(line{Op: "change", ID: c.handles[0], Token: c.hold(0).token, AtLeast: c.w.scenario.minimum().Milliseconds()})
}

func (c *linesClient) receive(m line) {
	switch l := c.ids[m.ID]; {
	case m.Op == "welcome":
		c.welcomed = true
	case m.Op == "bye":
		c.over = true
	case m.Op == "valid":
		c.expire()
		c.until = max(c.until, *m.Until)
	case l == nil:
	case m.Op == "gone":
		delete(c.ids, m.ID)
	case m.Op == "changed":
		if m.Reason == "OK" && !l.unlocked {
			c.w.promiseMinimum(l.token, c.changed)
		}
		c.changed = 0
	case l.unlocked:
	case m.Op == "held" && c.now() < c.until:
		l.token = m.Token
	case m.Op == "held":
		c.giveBack(m.ID)
	case m.Op == "revoked":
		l.frozen = min(l.frozen, c.until)
	}
}

// socket has the lines in flight, and the agent's end of the connection.
type socket struct {
	conn     lines.Stepwise
	up, down []line
	closed   bool // after down
}

// readLine lets the agent read a line.
func (s *stream) readLine() line {
	m := pop(&s.socket.up)
	text, err := json.Marshal(m)
	must(err)
	must(s.socket.conn.Take(text))
	s.collect()
	return m
}

// translate lets the agent turn its next response into lines.
func (s *stream) translate() any {
	r := s.agent.Next()
	if r == nil {
		s.socket.conn.Close()
	} else {
		must(s.socket.conn.Send(r))
	}
	s.collect()
	return r
}

// collect queues what the connection has for the Host and for the client.
func (s *stream) collect() {
	for r := s.socket.conn.Next(); r != nil; r = s.socket.conn.Next() {
		s.up = append(s.up, r)
	}
	var written []byte
	written, s.socket.closed = s.socket.conn.Written()
	for text := range bytes.Lines(written) {
		var m line
		must(json.Unmarshal(text, &m))
		s.socket.down = append(s.socket.down, m)
	}
}
