package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	agentlines "github.com/raftlock/raftlock/agent/local/lines"
	"github.com/raftlock/raftlock/fsm"
)

// lineClient is an App's session over the JSON-lines protocol. It implements exactly the duties of
// docs/protocol.md; the numbers in the comments refer to them. Its clock has its own origin and rate.
type lineClient struct {
	owner
	id    fsm.ID // set by openLines
	ttl   time.Duration
	clock *Clock
	rng   *rand.Rand // used only by connect

	// over ends when the session does, with the reason of bye as its cause.
	over     context.Context
	end      context.CancelCauseFunc
	welcomed chan struct{}

	mu     sync.Mutex // guards the rest, and the locks
	key    string
	lastID uint64
	until  int64
	locks  map[uint64]*lineLock // until they are gone
	out    chan line            // to the connection's writer; nil: there is no connection
	// greeted is true once this connection has had its welcome.
	greeted bool
}

// lineLock is one lock request, identified by its id. It implements claim.
type lineLock struct {
	c        *lineClient
	id       uint64
	name     string
	token    uint64
	frozen   int64
	unlocked bool
	reason   string // from the "gone" message
	// changing is the change that has no answer yet, and changed gets the reason of that answer.
	changing *line
	changed  chan string
	// decided is closed when the lock is held or gone, lost when it is not valid any more, and gone
	// when the agent or the end of the session says so.
	decided, lost, gone chan struct{}
}

func closeOnce(c chan struct{}) {
	if !isClosed(c) {
		close(c)
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// openLines opens a session. rate is that of the client's clock.
func (a *App) openLines(ctx context.Context, ttl time.Duration, rate float64) (*lineClient, error) {
	a.mu.Lock()
	a.opens++
	a.ttl = ttl
	rng := a.m.c.W.Rand(fmt.Sprintf("app/%s/%d", a.Name, a.opens))
	a.mu.Unlock()
	c := &lineClient{
		owner: owner{app: a}, ttl: ttl, rng: rng, clock: newClock(a.m.c.W.Now, time.Duration(rng.Int64N(int64(1000*time.Hour)))),
		welcomed: make(chan struct{}), locks: make(map[uint64]*lineLock),
	}
	c.clock.setRate(rate)
	c.over, c.end = context.WithCancelCause(a.ctx)
	a.owned.Go(c.connect)
	a.owned.Go(c.ping)
	select {
	case <-c.welcomed:
		c.id = agentlines.SessionID(c.key)
		a.m.c.Checks.opened(c.id, c)
		a.m.c.Checks.survey.add(c)
		return c, nil
	case <-c.over.Done():
	case <-ctx.Done():
		c.close()
	}
	return nil, context.Cause(c.over)
}

// Believes implements believer.
func (c *lineClient) Believes() bool { return c.over.Err() == nil }

func (c *lineClient) now() float64 { return float64(c.clock.Read()) / float64(time.Millisecond) }

func (c *lineClient) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		c.app.running()
	case <-c.over.Done():
	}
	return c.Believes()
}

func (c *lineClient) send(m line) {
	if c.out != nil {
		c.out <- m
	}
}

func (c *lineClient) ping() {
	for c.sleep(c.ttl / 9) {
		c.mu.Lock()
		c.expire()
		c.send(line{Op: "ping", Now: new(c.now())}) // 2
		c.mu.Unlock()
	}
}

func (c *lineClient) connect() {
	for again := true; again; again = c.sleep(10*time.Millisecond + time.Duration(c.rng.Int64N(int64(min(c.ttl/9, 240*time.Millisecond))))) {
		pipe, err := c.app.dialLines()
		if err != nil {
			continue
		}
		out := make(chan line, 4*backlogMax)
		c.app.owned.Go(func() { // not under mu, because sending waits while the process is stopped
			for m := range out {
				c.app.running()
				_ = pipe.e.send(m, m.kind()) // the reader sees the break too
			}
			_ = clientStream{c.app, pipe}.Close()
		})
		c.hello(out)
		for {
			m, err := pipe.e.recv()
			c.app.running()
			if err != nil {
				break
			}
			c.receive(m.(line))
		}
		c.mu.Lock()
		c.hangUp()
		c.mu.Unlock()
	}
}

func (c *lineClient) hangUp() {
	if c.out != nil {
		close(c.out)
		c.out, c.greeted = nil, false
	}
}

func (c *lineClient) hello(out chan line) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out = out; !c.Believes() {
		c.hangUp()
		return
	}
	if !isClosed(c.welcomed) { // 1
		c.key, c.lastID = fmt.Sprintf("%016x%016x", c.rng.Uint64(), c.rng.Uint64()), 0
	}
	c.lastID++
	m := line{Op: "hello", ID: c.lastID, Key: c.key, TTL: c.ttl.Milliseconds(), Now: new(c.now()), Until: new(c.until)}
	for _, l := range c.sorted() { // 6
		m.Locks = append(m.Locks, line{ID: l.id, Name: l.name, Token: l.token})
	}
	c.send(m)
	for _, l := range c.sorted() {
		if l.unlocked {
			c.send(line{Op: "unlock", ID: l.id, Token: l.token})
		}
	}
}

func (c *lineClient) sorted() (out []*lineLock) {
	for _, id := range slices.Sorted(maps.Keys(c.locks)) {
		out = append(out, c.locks[id])
	}
	return out
}

func (c *lineClient) receive(m line) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.Reason == "INVALID" {
		c.app.m.c.W.Fail("%s got %+v", c, m)
	}
	switch l := c.locks[m.ID]; {
	case m.Op == "welcome":
		closeOnce(c.welcomed)
		c.greeted = true
		for _, l := range c.sorted() {
			if l.changing != nil {
				c.send(*l.changing)
			}
		}
	case m.Op == "bye":
		c.finish(m.Reason) // 8
	case m.Op == "valid":
		c.expire()                       // 4
		c.until = max(c.until, *m.Until) // 3
	case l == nil:
	case m.Op == "held" && !l.unlocked && c.now() < float64(c.until):
		l.token = m.Token
		closeOnce(l.decided)
	case m.Op == "held":
		l.unlock("") // 4
	case m.Op == "revoked":
		l.frozen = min(l.frozen, c.until) // 5
	case m.Op == "changed":
		l.changing = nil
		l.changed <- m.Reason
	case m.Op == "gone":
		l.forget(m.Reason) // 8
	}
}

func (c *lineClient) expire() {
	for _, l := range c.sorted() {
		if l.token != 0 && !l.valid() {
			l.unlock("")
		}
	}
}

func (c *lineClient) finish(reason string) {
	c.end(errors.New(reason))
	for _, l := range c.sorted() {
		l.forget(reason)
	}
}

func (c *lineClient) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.sorted() {
		if l.token == 0 {
			l.unlock("") // 7
		}
	}
	c.finish("closed") // 9
	c.send(line{Op: "close"})
	c.hangUp()
}

// lock requests a lock with the fields of ask. The error is ctx's, or its text is the reason from a
// "gone" or "bye" message.
func (c *lineClient) lock(ctx context.Context, ask line) (*lineLock, error) {
	a, checks := c.app, c.app.m.c.Checks
	ctx, cancel := a.within(ctx)
	defer cancel()
	a.countWaiting(1)
	call := checks.asks(c, ask.Name)
	l, err := c.await(ctx, ask)
	a.countWaiting(-1)
	if err != nil {
		checks.tell(answered{call, 0})
		return nil, err
	}
	checks.tell(answered{call, l.token})
	checks.granted(l)
	a.m.c.W.Logf("%s holds %s with token %d", a.Name, l.name, l.token)
	return l, nil
}

func (c *lineClient) await(ctx context.Context, ask line) (*lineLock, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.Believes() {
		c.lastID++ // 1
		ask.Op, ask.ID = "lock", c.lastID
		l := &lineLock{c: c, id: ask.ID, name: ask.Name, frozen: math.MaxInt64, decided: make(chan struct{}), lost: make(chan struct{}), gone: make(chan struct{})}
		c.locks[l.id] = l
		c.send(ask)
		c.mu.Unlock()
		select {
		case <-l.decided:
		case <-ctx.Done():
		}
		c.mu.Lock()
		switch {
		case l.token != 0:
			return l, nil
		case ctx.Err() != nil:
			l.unlock("")
			return nil, ctx.Err()
		case l.reason != "AGAIN" && !l.unlocked: // 8
			return nil, errors.New(l.reason)
		}
	}
	return nil, context.Cause(c.over)
}

func (l *lineLock) unlock(traceparent string) {
	if !l.unlocked && l.reason == "" {
		l.unlocked = true
		closeOnce(l.lost)
		l.c.send(line{Op: "unlock", ID: l.id, Token: l.token, Traceparent: traceparent}) // 7
	}
}

func (l *lineLock) forget(reason string) {
	delete(l.c.locks, l.id)
	l.reason = reason
	closeOnce(l.decided)
	closeOnce(l.lost)
	close(l.gone)
}

// change changes the minimum time, and returns the reason of changed. It returns "" if the lock is
// lost or ctx ends first; it must not be called again then.
func (l *lineLock) change(ctx context.Context, ms int) string {
	changed := make(chan string, 1)
	l.c.mu.Lock()
	l.changing, l.changed = &line{Op: "change", ID: l.id, Token: l.token, HoldAtLeast: &ms}, changed
	if l.c.greeted {
		l.c.send(*l.changing)
	}
	l.c.mu.Unlock()
	select {
	case reason := <-changed:
		return reason
	case <-l.lost:
	case <-l.c.app.ctx.Done():
	case <-ctx.Done():
	}
	return ""
}

// release unlocks, and waits until the lock is gone or ctx ends. It returns the reason of gone.
func (l *lineLock) release(ctx context.Context, traceparent string) string {
	l.c.mu.Lock()
	l.unlock(traceparent)
	l.c.mu.Unlock()
	select {
	case <-l.gone:
	case <-l.c.app.ctx.Done():
		return ""
	case <-ctx.Done():
		return ""
	}
	if l.reason == "RELEASED" {
		l.c.app.m.c.Checks.released(l.name, l.token)
	}
	return l.reason
}

func (l *lineLock) valid() bool {
	return l.c.Believes() && !isClosed(l.lost) && l.c.now() < float64(min(l.c.until, l.frozen)) // 3
}

func (l *lineLock) grant() (holder, lock string, token uint64) { return l.c.app.Name, l.name, l.token }

// Valid implements claim.
func (l *lineLock) Valid() bool {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	return l.valid()
}

// Until implements claim.
func (l *lineLock) Until() time.Duration {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	return l.c.clock.True(time.Duration(min(l.c.until, l.frozen)) * time.Millisecond)
}
