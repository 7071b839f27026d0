package lines

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

const (
	// locksMax limits the holds and waits of one connection.
	locksMax = 4096
	// triesMax limits the unanswered acquires that do not wait. The cluster stores their refusals until they
	// are acknowledged, and keeps at most command.AnswersMax.
	triesMax = command.AnswersMax / 2
	// aboveMax limits how many acquires are passed to the Host after the oldest unanswered one.
	aboveMax = 4 * locksMax
	// entryBytes is the memory overhead of a lock, a request or a metadata pair.
	entryBytes = 128
)

// state is what one connection knows of the session.
type state struct {
	hello   *helloMessage // nil until hello is received
	highest uint64        // the highest id that was read
	locks   map[uint64]*lock
	// greeted is the clock reading from hello, and pinged the latest one.
	greeted, pinged reading

	listAnswered, welcomed bool
	// deadline is the holder deadline on the agent's clock. until is the deadline last sent to the
	// client, on the client's clock.
	deadline time.Duration
	until    int64

	// Requests queued for the Host: at most one acquire, one change and one release or cancel for
	// each lock. Changes are in ends, so that a release stays behind them.
	first          *api.SessionRequest // the open or resume, then the reconcile
	ends, acquires []*api.SessionRequest
	beat, ack      bool
	// program is the name that goes with the next request.
	program []byte
	// closing is set when the client sends close, and ended when the Host has received it.
	closing, ended bool

	// changes counts the changes that were queued.
	changes uint32

	// All request ids up to mark are answered. above lists the higher ids already passed to the
	// Host.
	mark  uint64
	above []uint64
	// unlisted counts the requests since the last one that listed the answered ids in above.
	unlisted int
	tries    int // see triesMax
}

// lock is a hold or a wait of the client.
type lock struct {
	queued   *api.SessionRequest // the acquire, until it is passed to the Host
	answered bool
	isTry    bool          // it counts in state.tries until it is answered
	hold     *api.Standing // nil until the lock is granted
	token    uint64        // the fencing token, once sent to the client
	unlocked bool
	ended    api.HoldEnd // for the list that follows a resume
	revoked  bool
	asked    *reply // the last "asked" message that was sent
	// timed is true if the request has a minimum time, or may have one because hello listed it.
	timed bool
	// change is the number of the unanswered change, or 0.
	change uint64
}

// take handles one line of the client. An error ends the connection.
func (c *conn) take(line []byte) error {
	h, err := decodeHead(line)
	switch {
	case err != nil:
		return err
	case c.hello == nil && h.Op == "hello":
		return c.takeHello(line)
	case c.hello == nil:
		return fmt.Errorf(`the first op must be "hello", got %.40q`, h.Op)
	case h.Op == "lock":
		return c.takeLock(h.ID, line)
	case h.Op == "unlock":
		return c.takeUnlock(line)
	case h.Op == "change":
		return c.takeChange(h.ID, line)
	case h.Op == "program":
		return c.takeProgram(line)
	case h.Op == "ping":
		return c.takePing(line)
	case h.Op == "close":
		return c.takeClose(line)
	}
	return fmt.Errorf(`after hello, op must be "lock", "unlock", "change", "program", "ping" or "close", got %.40q`, h.Op)
}

// takeHello opens a session if the id is 1, and resumes it otherwise.
func (c *conn) takeHello(line []byte) error {
	m, err := decodeHello(line)
	if err != nil {
		return err
	}
	c.hello, c.highest = m, m.ID
	c.greeted = reading{*m.Now, c.cfg.Clock()}
	c.pinged = c.greeted
	// A resume acknowledges every older id. The cluster then rejects a delayed acquire with such an
	// id, and a hold missing from the client's list still keeps its minimum hold time.
	c.mark = m.ID - 1
	c.CountMemory(len(line))
	for _, x := range m.Locks {
		c.add(x.ID, &lock{token: x.Token, timed: true})
		if complaint := command.ValidName(x.Name); complaint != "" { // requested while disconnected, so never validated
			c.cfg.Host.Refused(c.cfg.Peer, measure.SessionAcquire, api.Reason_REASON_INVALID, complaint)
			c.gone(x.ID, api.Reason_REASON_INVALID, explanation{Message: complaint})
		}
	}
	key, id := []byte(m.Key), SessionID(m.Key)
	now, ttl := uint64(c.greeted.agent), uint64(c.ttl())
	if m.ID == 1 {
		c.first = &api.SessionRequest{Request: &api.SessionRequest_Open{Open: &api.Open{
			Session: id[:], Secret: key, ProcessKey: key, Seq: m.ID, TtlNanos: ttl, ClockNanos: now, LongLists: true,
		}}}
		return nil
	}
	c.first = &api.SessionRequest{Request: &api.SessionRequest_Resume{Resume: &api.Resume{
		Session: id[:], Secret: key, ProcessKey: key, Seq: m.ID, TtlNanos: ttl, ClockNanos: now, LongLists: true,
		DeadlineNanos: uint64(c.greeted.notBefore(*m.Until)),
	}}}
	return nil
}

// SessionID returns the id of the session with this key. The id is public, so it is a hash of the
// secret key.
func SessionID(key string) session.ID {
	sum := sha256.Sum256([]byte("raftlock session id\x00" + key))
	return session.ID(sum[:])
}

func (c *conn) ttl() time.Duration { return time.Duration(c.hello.TTL) * time.Millisecond }

func (c *conn) add(id uint64, l *lock) {
	c.CountMemory(entryBytes)
	c.locks[id] = l
}

// takeLock queues an acquire. An invalid field may come from the application, so it fails only this
// request and not the connection.
func (c *conn) takeLock(id uint64, line []byte) error {
	if id <= c.highest || id > numberMax {
		return fmt.Errorf("lock: id must be greater than the previous id (%d) and less than 2^53, got %d", c.highest, id)
	}
	c.highest = id
	c.add(id, &lock{})
	r, err := decodeLock(line)
	why := api.Reason_REASON_INVALID
	if err == nil && max(len(c.locks), len(c.acquires)+len(c.ends)) > locksMax {
		why, err = api.Reason_REASON_LIMIT, fmt.Errorf("this session has %d locks and requests, which is the limit: unlock some, or open another session", locksMax)
	}
	if err != nil {
		c.cfg.Host.Refused(c.cfg.Peer, measure.SessionAcquire, why, err.Error())
		c.gone(id, why, explanation{Message: err.Error()})
		return nil
	}
	c.locks[id].queued, c.locks[id].timed = r, acquireOf(r).Terms.GetLeastNanos() > 0
	c.push(&c.acquires, r)
	return nil
}

func (c *conn) takeUnlock(line []byte) error {
	var m unlockMessage
	if err := decodeRequest(line, &m); err != nil {
		return err
	}
	l := c.locks[m.ID]
	switch {
	case m.ID == 0 || m.ID > c.highest:
		return fmt.Errorf("unlock: no lock request has id %d (the highest id so far is %d)", m.ID, c.highest)
	case l == nil || l.unlocked: // already released, or the release is in progress
	case m.Token != 0 && m.Token != l.token:
		return fmt.Errorf(`unlock: token %d is wrong for id %d: send the token from the "held" message, or omit it`, m.Token, m.ID)
	case l.queued != nil:
		c.acquires = slices.DeleteFunc(c.acquires, func(r *api.SessionRequest) bool { return r == l.queued })
		c.CountMemory(-sizeOf(l.queued))
		l.unlocked = true
		c.gone(m.ID, api.Reason_REASON_CANCELLED, explanation{})
	case m.Token == 0: // the client never used the lock: cancel, to skip the minimum hold time
		l.unlocked = true
		c.cancel(m.ID)
	default:
		l.unlocked = true
		if !c.welcomed && !m.Lost && c.beforeResumedDeadline() {
			l.ended = api.HoldEnd_HOLD_END_RELEASED
		}
		c.push(&c.ends, &api.SessionRequest{Trace: m.trace(), Request: &api.SessionRequest_Release{Release: m.release()}})
	}
	return nil
}

// beforeResumedDeadline reports whether the deadline in the client's hello is surely still ahead.
func (c *conn) beforeResumedDeadline() bool {
	const clientMargin = 50 * time.Millisecond // a client with a coarse clock gives up a little early
	passed := c.cfg.Clock() - c.pinged.agent + clientMargin
	return c.hello.Until != nil && c.pinged.client+longer*float64(passed.Milliseconds()) < *c.hello.Until
}

// takeChange queues the change of a hold's minimum time. An invalid field fails only the change.
func (c *conn) takeChange(id uint64, line []byte) error {
	l := c.locks[id]
	m, err := decodeChange(line)
	switch {
	case id == 0 || id > c.highest:
		return fmt.Errorf("change: no lock request has id %d (the highest id so far is %d)", id, c.highest)
	case l == nil || l.unlocked: // "gone" is the answer
	case l.change != 0:
		return fmt.Errorf(`change: the last change of id %d has no answer yet: wait for "changed"`, id)
	case err != nil:
		c.cfg.Host.Refused(c.cfg.Peer, measure.SessionSetMinimum, api.Reason_REASON_INVALID, err.Error())
		c.sayChanged(id, api.Reason_REASON_INVALID, err.Error())
	case m.Token == 0 || m.Token != l.token:
		return fmt.Errorf(`change: token %d is wrong for id %d: send the token from the "held" message`, m.Token, id)
	default:
		// The Host can still answer a change of an earlier connection, so numbers include hello's id.
		c.changes++
		m.Number = c.hello.ID<<32 | uint64(c.changes)
		l.change = m.Number
		c.push(&c.ends, &api.SessionRequest{Request: &api.SessionRequest_SetMinimum{SetMinimum: m}})
	}
	return nil
}

// takeClose cancels each request with a minimum time that the client was not told it holds.
// Otherwise a grant just before the session's end would keep the lock taken, unused.
func (c *conn) takeClose(line []byte) error {
	if err := decodeRequest(line, &head{}); err != nil {
		return err
	}
	c.closing = true
	for _, id := range slices.Sorted(maps.Keys(c.locks)) {
		if l := c.locks[id]; l.timed && l.token == 0 && l.queued == nil && !l.unlocked {
			l.unlocked = true
			c.cancel(id)
		}
	}
	return nil
}

func (c *conn) cancel(id uint64) {
	c.push(&c.ends, &api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: id}}})
}

// takeProgram accepts any text, of any length, because the application may not have chosen it.
func (c *conn) takeProgram(line []byte) error {
	var m programMessage
	if err := strictDecoder(line).Decode(&m); err != nil {
		return explain(err)
	}
	c.CountMemory(len(m.Name) - len(c.program))
	c.program = []byte(m.Name)
	return nil
}

func (c *conn) takePing(line []byte) error {
	var m pingMessage
	if err := decodeRequest(line, &m); err != nil {
		return err
	}
	if err := checkNow(m.Now); err != nil {
		return err
	}
	c.pinged, c.beat = reading{*m.Now, c.cfg.Clock()}, true
	c.sayValid() // a less delayed clock reading can yield a later deadline
	return nil
}

func (c *conn) push(queue *[]*api.SessionRequest, r *api.SessionRequest) {
	*queue = append(*queue, r)
	c.CountMemory(sizeOf(r))
}

func (c *conn) pop(queue *[]*api.SessionRequest) *api.SessionRequest {
	r := (*queue)[0]
	(*queue)[0], *queue = nil, (*queue)[1:]
	c.CountMemory(-sizeOf(r))
	return r
}

func sizeOf(r *api.SessionRequest) int {
	return proto.Size(r) + entryBytes*(2+len(acquireOf(r).GetMetadata()))
}

func acquireOf(r *api.SessionRequest) *api.Acquire {
	if take := r.GetTake(); take != nil {
		return take.Acquire
	}
	return r.GetAcquire()
}

// Recv implements session.Stream. If the client has hung up, Recv returns its pending unlock and
// close requests before the error.
func (c *conn) Recv() (*api.SessionRequest, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed {
		if r := c.nextWithAcks(); r != nil {
			return r, nil
		}
		if c.readErr != nil {
			return nil, c.readErr
		}
		c.forHost.Wait()
	}
	return nil, net.ErrClosed
}

// nextWithAcks is next, and adds the acknowledgements.
func (c *conn) nextWithAcks() *api.SessionRequest {
	for len(c.above) > 0 && c.isAnswered(c.above[0]) {
		c.mark, c.above = c.above[0], c.above[1:]
	}
	r := c.next()
	if r == nil {
		return nil
	}
	c.ack, r.AckMark = false, c.mark
	if c.program != nil {
		c.CountMemory(-len(c.program))
		r.ProgramName, c.program = c.program, nil
	}
	// A long list goes only with some requests, or its cost would grow with the square of their number.
	const listShare, unlistedMax = 16, 128
	c.unlisted++
	if r.GetBeat() == nil && c.unlisted < min(len(c.above)/listShare, unlistedMax) {
		return r
	}
	c.unlisted = 0
	for _, id := range c.above {
		if c.isAnswered(id) {
			r.AckAbove = append(r.AckAbove, id)
		}
	}
	return r
}

func (c *conn) isAnswered(id uint64) bool { return c.locks[id] == nil || c.locks[id].answered }

// next returns the most urgent request that is ready for the Host, or nil.
func (c *conn) next() (r *api.SessionRequest) {
	leaving := c.closing || c.readErr != nil
	switch {
	case c.first != nil:
		r, c.first = c.first, nil
	case c.beat:
		c.beat = false
		r = &api.SessionRequest{Request: &api.SessionRequest_Beat{Beat: &api.Beat{ClockNanos: uint64(c.pinged.agent)}}}
	case len(c.ends) > 0 && (c.welcomed || leaving):
		r = c.pop(&c.ends)
	case c.closing && !c.ended:
		c.ended = true
		r = &api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}}
	case len(c.acquires) > 0 && c.welcomed && !leaving && len(c.above) < aboveMax && c.tries < triesMax:
		r = c.pop(&c.acquires)
		a := acquireOf(r)
		l := c.locks[a.Seq]
		c.above, l.queued, l.isTry = append(c.above, a.Seq), nil, a.Try
		if a.Try {
			c.tries++
		}
	case c.ack:
		r = &api.SessionRequest{}
	}
	return r
}
