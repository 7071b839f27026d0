package fsm

import (
	"errors"
	"fmt"

	"github.com/raftlock/raftlock/fsm/command"
)

// ErrInvariant is wrapped by every error of Check.
var ErrInvariant = errors.New("invariant broken")

func violated(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvariant, fmt.Sprintf(format, args...))
}

// Check verifies the invariants I1 to I8 of design section 4, as far as a single state
// can show them. It also verifies that the indexes, the counts and the hash agree with
// the sessions and requests.
//
// It walks through the whole state and turns hashing on, so it is for tests and simulations.
// It must not be called during Apply.
func (s *State) Check() error {
	s.startHashing()
	return s.check()
}

// check is Check for Restore. It verifies the hashes only if hashing is on.
func (s *State) check() error {
	c := &checker{
		s: s, of: make(map[ID]*counts, s.sessions.Len()),
		tokens: make(map[uint64]string, s.locks.Len()), orders: make(map[uint64]bool, s.queue.Len()),
	}
	s.requests.Scan(c.request)
	s.sessions.Scan(c.session)
	c.indexes()
	c.header()
	return c.err
}

type counts struct{ waits, holds, answers, ackedAbove uint32 }

type checker struct {
	s      *State
	err    error
	sum    uint64
	waits  int
	holds  int
	marked int
	timed  int
	plains int
	// extrasCount counts the requests that have extras.
	extrasCount int
	// keptLocks counts the kept locks, which are holds of no session.
	keptLocks int
	// tokens has the lock of each token that somebody holds.
	tokens map[uint64]string
	orders map[uint64]bool
	of     map[ID]*counts
	// last is the session of the last request, with its counts. Requests are sorted by session, so
	// the next request usually has the same session.
	last       *session
	lastCounts *counts
}

// okUnless records a violation if broken is true and there was none before. It returns
// false as soon as there is a violation, and the caller then stops.
func (c *checker) okUnless(broken bool, format string, args ...any) bool {
	if broken && c.err == nil {
		c.err = violated(format, args...)
	}
	return c.err == nil
}

func (c *checker) request(req *request) bool {
	c.sum += req.hash
	if !c.okUnless(c.s.hashing && req.hash != hashRequest(req), "I6: request %x/%d has the hash of another content", req.session, req.seq) {
		return false
	}
	if req.ex != nil {
		c.extrasCount++
	}
	if req.state == stateKept {
		c.kept(req)
		return c.err == nil
	}
	if c.last == nil || c.last.id != req.session {
		c.last, c.lastCounts = c.s.session(req.session), &counts{}
		c.of[req.session] = c.lastCounts
	}
	sess, n := c.last, c.lastCounts
	if !c.okUnless(sess == nil, "I3: request %x/%d of no session", req.session, req.seq) {
		return false
	}
	if req.acked || req.state == stateAcked {
		n.ackedAbove++
		c.okUnless(req.seq <= sess.ackMark, "I5: %x/%d is acknowledged singly below the mark", req.session, req.seq)
	}
	c.okUnless(req.seq == 0, "I5: %x: sequence 0 used", req.session)
	switch req.state {
	case stateWaiting:
		n.waits++
		c.wait(sess, req)
	case stateHolding:
		n.holds++
		c.hold(sess, req)
	default:
		if req.state != stateAcked {
			n.answers++
		}
		c.finished(sess, req)
	}
	return c.err == nil
}

// waitOrHold checks the rules that waits and holds have in common.
func (c *checker) waitOrHold(sess *session, req *request) {
	c.lockAndTerms(req)
	c.okUnless(req.gone != 0, "I5: %x/%d waits or holds, and is gone", req.session, req.seq)
	if sess.plain == nil {
		c.okUnless(req.uncancellable || len(req.requestIDs()) > 0, "%x/%d: a client's acquire has the marks of a plain one", req.session, req.seq)
		return
	}
	c.okUnless(req.lock != sess.plain.lock || req.seq > sess.plain.lastSeq || req.acked, "%x/%d is not a plain wait or hold of %q", req.session, req.seq, sess.plain.lock)
	c.okUnless(req.uncancellable != (len(req.requestIDs()) == 0), "%x/%d: a plain wait or hold without a request, or with one that cannot be cancelled", req.session, req.seq)
	for i, r := range req.requestIDs() {
		c.okUnless(r == "" || len(r) > command.NameBytesMax || i > 0 && req.requestIDs()[i-1] >= r, "%x/%d: requests unsorted", req.session, req.seq)
	}
}

func (c *checker) wait(sess *session, req *request) {
	c.waits++
	c.waitOrHold(sess, req)
	queued, found := c.s.queue.Get(req)
	c.okUnless(!found || queued != req, "I4: wait %x/%d is not in its queue", req.session, req.seq)
	c.okUnless(req.order == 0 || req.order > c.s.order || c.orders[req.order], "I4: wait %x/%d: order %d", req.session, req.seq, req.order)
	c.orders[req.order] = true
	c.okUnless(req.token != 0 || req.revoked || req.uncancellable, "wait %x/%d has marks of a hold", req.session, req.seq)
	c.okUnless(sess.plain != nil && len(req.requestIDs()) != 1, "plain wait %x/%d of more than one request", req.session, req.seq)
}

func (c *checker) hold(sess *session, req *request) {
	c.holds++
	c.waitOrHold(sess, req)
	if req.revoked {
		c.marked++
	}
	c.held(req)
	c.okUnless(req.order != 0, "hold %x/%d has the mark of a wait", req.session, req.seq)
}

// held checks a hold, or a lock that is kept without a holder.
func (c *checker) held(req *request) {
	c.okUnless(!c.s.hasHold(req), "I1: hold %x/%d does not hold %q", req.session, req.seq, req.lock)
	if other, used := c.tokens[req.token]; used {
		c.okUnless(req.mode() != modeShared || other != req.lock, "I2: hold %x/%d: token %d has another hold", req.session, req.seq, req.token)
	}
	c.okUnless(req.token == 0 || req.token > c.s.token, "I2: hold %x/%d: token %d", req.session, req.seq, req.token)
	c.tokens[req.token] = req.lock
	ex := req.extras()
	c.okUnless(ex.mode == modePermit && ex.number >= ex.permits, "I1: hold %x/%d has permit %d of %d", req.session, req.seq, ex.number, ex.permits)
	c.okUnless(ex.mode != modePermit && ex.number != 0, "I1: hold %x/%d has a permit of a lock without any", req.session, req.seq)
	if ex.minTime > 0 {
		c.timed++
	}
	c.okUnless(ex.passed >= command.TenthsAll || ex.passed > 0 && ex.minTime == 0, "%x/%d: %d tenths of %d ns have passed", req.session, req.seq, ex.passed, ex.minTime)
}

// kept checks a lock that is kept without a holder.
func (c *checker) kept(req *request) {
	c.keptLocks++
	c.held(req)
	c.okUnless(req.session != keptBy || req.seq != req.token, "%x/%d is no name of a kept lock", req.session, req.seq)
	c.okUnless(req.extras().minTime == 0, "%q is kept without a minimum time", req.lock)
	c.okUnless(req.acked || req.revoked || req.uncancellable || req.order != 0, "%q is kept with marks of a session", req.lock)
	c.lockAndTerms(req)
}

// lockAndTerms checks the limits of a wait or a hold.
func (c *checker) lockAndTerms(req *request) {
	c.okUnless(command.ValidName(req.lock) != "", "I7: %x/%d: lock out of bounds", req.session, req.seq)
	if req.details == nil && req.ex == nil {
		return
	}
	ex := req.extras()
	c.okUnless(command.Valid(&command.Command{Session: someID, Seq: 1, Kind: &command.Command_Take{Take: &command.Take{
		Acquire: &command.Acquire{Lock: req.lock, Metadata: pairsTo(req.metadata())},
		Terms:   &command.Terms{Mode: command.Mode(ex.mode), Permits: ex.permits, LeastNanos: ex.minTime},
	}}}) != "", "I7: %x/%d: metadata or terms out of bounds", req.session, req.seq)
	c.okUnless(ex.passedAt > c.s.ticks || ex.passedAt > 0 && (ex.minTime == 0 || req.state == stateWaiting), "%x/%d: minimum time from tick %d", req.session, req.seq, ex.passedAt)
	c.okUnless(req.ex != nil && *req.ex == noExtras, "I6: %x/%d has empty extras", req.session, req.seq)
	for _, s := range []string{ex.by, ex.reason, ex.owner, ex.agent} {
		c.okUnless(len(s) > command.NameBytesMax, "I7: %x/%d: text", req.session, req.seq)
	}
}

// finished checks a request that neither waits nor holds.
func (c *checker) finished(sess *session, req *request) {
	c.okUnless(sess.plain != nil, "I5: plain session %x has a cached answer", req.session)
	c.okUnless(req.seq <= sess.ackMark, "I5: %x/%d is kept below the mark", req.session, req.seq)
	switch req.state {
	case stateGone:
		c.okUnless(req.gone == 0 || int(req.gone) > int(command.Gone_GONE_INVALID), "%x/%d: gone for no reason", req.session, req.seq)
		c.okUnless(len(req.lock) > command.NameBytesMax, "I7: %x/%d: name", req.session, req.seq)
	case stateAnswered:
		a := req.details.answer
		c.okUnless(a.kind < kindOpen || a.kind > kindRelease, "%x/%d: answer of kind %d", req.session, req.seq, a.kind)
		c.okUnless(a.attachment > c.s.attachments, "I8: %x/%d: answer of attachment %d", req.session, req.seq, a.attachment)
	}
}

// someID is a valid session id, for commands of which only the other fields are
// checked.
var someID = []byte("0123456789abcdef")

func (c *checker) session(sess *session) bool {
	c.sum += sess.hash
	c.okUnless(sess.dirty || sess.deleted, "session %x left dirty or deleted", sess.id)
	c.okUnless(c.s.hashing && sess.hash != hashSession(sess), "I6: session %x has the hash of another content", sess.id)
	n := c.of[sess.id]
	if n == nil {
		n = &counts{}
	}
	c.okUnless(*n != (counts{sess.waits, sess.holds, sess.answers, sess.ackedAbove}), "session %x counts wrongly", sess.id)
	c.okUnless(sess.waitsAndHolds() > command.WaitsAndHoldsMaxAt(c.s.version), "I7: session %x: %d waits and holds", sess.id, sess.waitsAndHolds())
	c.okUnless(sess.answers > answersHighest, "I7: session %x: %d answers", sess.id, sess.answers)
	c.okUnless(sess.ackedAbove > command.SinglesMax, "I7: session %x: %d acknowledged above the mark", sess.id, sess.ackedAbove)
	if sess.plain != nil {
		c.plain(sess)
	} else {
		c.client(sess)
	}
	return c.err == nil
}

func (c *checker) plain(sess *session) {
	c.plains++
	c.okUnless(sess.renewedAt > c.s.ticks, "plain session %x: renewed at tick %d of %d", sess.id, sess.renewedAt, c.s.ticks)
	c.okUnless(sess.id != PlainID(sess.plain.owner, sess.plain.lock), "plain session %x has not its id", sess.id)
	c.okUnless(sess.attachment|sess.incarnation|sess.ackMark != 0 || sess.agent != "" || len(sess.processes) > 0 || sess.leaseOnExit ||
		sess.secretHash != [command.SecretHashBytes]byte{}, "plain session %x is attached", sess.id)
	one := sess.holds == 1 && sess.waits == 0
	some := sess.holds == 0 && sess.waits > 0 && sess.waits <= command.PlainRequestsMax
	c.okUnless(!one && !some, "plain session %x: %d holds, %d waits", sess.id, sess.holds, sess.waits)
	c.okUnless(command.Valid(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: sess.plain.owner, Lock: sess.plain.lock, TtlNanos: sess.ttl, Identity: sess.identity,
	}}}) != "", "I7: plain session %x out of bounds", sess.id)
}

func (c *checker) client(sess *session) {
	c.okUnless(sess.attachment == 0 || sess.attachment > c.s.attachments, "I8: session %x: attachment %d", sess.id, sess.attachment)
	c.okUnless(command.Valid(&command.Command{Session: sess.id[:], Seq: 1, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: sess.secretHash[:], Agent: &command.Agent{Name: sess.agent, Incarnation: sess.incarnation},
		TtlNanos: sess.ttl, Identity: sess.identity,
	}}}) != "", "I7: session %x out of bounds", sess.id)
	ids := map[uint64]bool{}
	for _, p := range sess.processes {
		c.okUnless(ids[p.ID], "session %x: process %d twice", sess.id, p.ID)
		c.okUnless(len(p.BootID) > command.BootIDBytesMax, "I7: session %x: boot id", sess.id)
		ids[p.ID] = true
	}
	c.okUnless(len(sess.processes) > command.ProcessesMax, "I7: session %x: %d processes", sess.id, len(sess.processes))
}

// indexes compares the trees and maps that follow from the requests with the requests
// themselves.
func (c *checker) indexes() {
	s, waiters, holds := c.s, 0, 0
	var last *request // the previous hold
	s.locks.Scan(func(l lock) bool {
		waiters += int(l.waiters)
		c.okUnless(l.free(), "I4: %q is free and remembered", l.name)
		c.okUnless(l.waiters > command.WaitersMax, "I7: %q: %d waiters", l.name, l.waiters)
		several := uint32(0)
		for hold := range s.holds(l) {
			holds++
			c.okUnless(s.request(hold.session, hold.seq) != hold, "I1: %q is held by nothing", l.name)
			c.okUnless(hold.mode() != s.firstHold(l).mode(), "I1: %q is held in two ways", l.name)
			if hold.mode().several() {
				several++
			}
			c.okUnless(hold.mode() == modePermit && last != nil && last.lock == l.name && last.ex.number == hold.ex.number, "I1: %q has permit %d twice", l.name, hold.extras().number)
			last = hold
		}
		c.okUnless(several != l.shares || l.shares > command.HoldersMax || l.shares > 0 && l.hold != nil, "I1: %q has %d holders, and counts %d", l.name, several, l.shares)
		if wait := s.nextWaiter(l.name); wait != nil {
			_, ok := s.place(l, wait)
			c.okUnless(ok, "I4: %q has a place, and somebody waits", l.name)
		}
		return c.err == nil
	})
	counted := map[string]uint32{}
	s.queue.Scan(func(req *request) bool { counted[req.lock]++; return true })
	for name, n := range counted {
		l := s.lock(name)
		c.okUnless(l.waiters != n, "I4: %q counts %d waiters of %d", name, l.waiters, n)
	}
	c.okUnless(holds != c.holds+c.keptLocks, "I1: the locks have %d holds of %d", holds, c.holds+c.keptLocks)
	c.okUnless(s.shares.Len() > holds, "I1: %d shared holds of %d", s.shares.Len(), holds)
	c.okUnless(s.timed != c.timed || s.extrasCount != c.extrasCount, "%d holds have a minimum time and %d requests have extras, counted %d and %d", c.timed, c.extrasCount, s.timed, s.extrasCount)
	c.okUnless(s.queue.Len() != c.waits || waiters != c.waits, "I4: %d queued, %d counted, %d wait", s.queue.Len(), waiters, c.waits)
	c.okUnless(s.revoked != c.marked, "%d holds are revoked, %d counted", c.marked, s.revoked)
	c.okUnless(s.plains != c.plains, "%d sessions are plain, %d counted", c.plains, s.plains)
	c.identities()
}

func (c *checker) identities() {
	counted := map[string]uint32{}
	attached := map[uint64]bool{}
	c.s.sessions.Scan(func(sess *session) bool {
		counted[sess.identity]++
		c.okUnless(sess.attachment != 0 && attached[sess.attachment], "I8: attachment %d names two sessions", sess.attachment)
		attached[sess.attachment] = true
		return true
	})
	c.okUnless(len(counted) != len(c.s.identities), "%d identities, %d counted", len(counted), len(c.s.identities))
	for identity, n := range counted {
		c.okUnless(n != c.s.identities[identity] || n > command.SessionsMax, "I7: identity %q: %d sessions", identity, n)
	}
}

func (c *checker) header() {
	s := c.s
	c.okUnless(s.sum != c.sum, "I6: the hash kept is not the hash of the state")
	c.okUnless(len(s.dirty) > 0, "sessions left dirty")
	c.okUnless(s.token >= command.TokenLimit, "I2: token %d", s.token)
	c.okUnless(s.version < command.VersionFirst, "cluster version %d", s.version)
	set := &command.Command{Kind: &command.Command_SetVoters{SetVoters: &command.SetVoters{Voters: s.voters}}}
	c.okUnless(s.voters != 0 && (s.version < command.KindVersion(set) || command.Valid(set) != ""), "%d voters at cluster version %d", s.voters, s.version)
	c.okUnless(s.ticks > 0 && s.version < command.VersionTicks, "%d ticks at cluster version %d", s.ticks, s.version)
	c.okUnless(s.allRenewedAt > s.ticks, "all renewed at tick %d of %d", s.allRenewedAt, s.ticks)
	c.okUnless(len(s.clusterID) > command.NameBytesMax, "I7: cluster id")
}
