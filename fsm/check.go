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

// check is like Check, but does not turn hashing on, and verifies hashes only if it is on already.
// Restore uses it.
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
	bytes  int64
	waits  int
	holds  int
	marked int
	timed  int
	plains int
	// extrasCount counts the requests whose optional fields (request.ex) are set.
	extrasCount int
	longCount   int
	// keptLocks counts the locks that have no holder but stay taken for their minimum hold time.
	keptLocks int
	// tokens maps the token of each hold to the lock's name.
	tokens map[uint64]string
	orders map[uint64]bool
	of     map[ID]*counts
	// last and lastCounts cache the session of the previous request, because requests are sorted by
	// session.
	last       *session
	lastCounts *counts
}

// okUnless records a violation if broken is true; only the first violation is kept. It returns
// false once any has been recorded.
func (c *checker) okUnless(broken bool, format string, args ...any) bool {
	if broken && c.err == nil {
		c.err = violated(format, args...)
	}
	return c.err == nil
}

func (c *checker) request(req *request) bool {
	c.sum += req.hash
	c.bytes += req.bytes()
	if !c.okUnless(c.s.hashing && req.hash != hashRequest(req), "I6: request %x/%d has a stored hash that does not match its content", req.session, req.seq) {
		return false
	}
	if req.ex != nil {
		c.extrasCount++
	}
	if req.extras().isLong() {
		c.longCount++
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
	if !c.okUnless(sess == nil, "I3: request %x/%d belongs to a session that does not exist", req.session, req.seq) {
		return false
	}
	if req.acked || req.state == stateAcked {
		n.ackedAbove++
		c.okUnless(req.seq <= sess.ackMark, "I5: request %x/%d is acknowledged both selectively and cumulatively", req.session, req.seq)
	}
	c.okUnless(req.seq == 0, "I5: session %x has a request with sequence number 0", req.session)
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
	c.okUnless(req.gone != 0, "I5: request %x/%d is waiting or holding, but has an end reason", req.session, req.seq)
	if sess.plain == nil {
		c.okUnless(req.uncancellable || len(req.requestIDs()) > 0, "acquire %x/%d of a client session has fields that only plain requests may have", req.session, req.seq)
		return
	}
	c.okUnless(req.lock != sess.plain.lock || req.seq > sess.plain.lastSeq || req.acked, "request %x/%d does not match its plain session for lock %q", req.session, req.seq, sess.plain.lock)
	c.okUnless(req.uncancellable != (len(req.requestIDs()) == 0), "plain request %x/%d must either have request ids or be uncancellable, but not both", req.session, req.seq)
	for i, r := range req.requestIDs() {
		c.okUnless(r == "" || len(r) > command.NameBytesMax || i > 0 && req.requestIDs()[i-1] >= r, "request %x/%d: its request ids are empty, too long or unsorted", req.session, req.seq)
	}
}

func (c *checker) wait(sess *session, req *request) {
	c.waits++
	c.waitOrHold(sess, req)
	queued, found := c.s.queue.Get(req)
	c.okUnless(!found || queued != req, "I4: wait %x/%d is not in its queue", req.session, req.seq)
	c.okUnless(req.order == 0 || req.order > c.s.order || c.orders[req.order], "I4: wait %x/%d: arrival number %d is out of range or not unique", req.session, req.seq, req.order)
	c.orders[req.order] = true
	c.okUnless(req.token != 0 || req.revoked || req.uncancellable, "wait %x/%d has fields that only a hold may have", req.session, req.seq)
	c.okUnless(sess.plain != nil && len(req.requestIDs()) != 1, "plain wait %x/%d must have exactly one request id", req.session, req.seq)
}

func (c *checker) hold(sess *session, req *request) {
	c.holds++
	c.waitOrHold(sess, req)
	if req.revoked {
		c.marked++
	}
	c.held(req)
	c.okUnless(req.order != 0, "hold %x/%d has an arrival number, which only a wait may have", req.session, req.seq)
}

// held checks the rules common to holds and to locks that stay taken for their minimum hold time.
func (c *checker) held(req *request) {
	c.okUnless(!c.s.hasHold(req), "I1: hold %x/%d is missing from the index of lock %q", req.session, req.seq, req.lock)
	if other, used := c.tokens[req.token]; used {
		c.okUnless(req.mode() != modeShared || other != req.lock, "I2: hold %x/%d: token %d is also used by another hold", req.session, req.seq, req.token)
	}
	c.okUnless(req.token == 0 || req.token > c.s.token, "I2: hold %x/%d: token %d is 0 or above the token counter", req.session, req.seq, req.token)
	c.tokens[req.token] = req.lock
	ex := req.extras()
	c.okUnless(ex.mode == modePermit && ex.number >= ex.permits, "I1: hold %x/%d has permit number %d, which must be below %d", req.session, req.seq, ex.number, ex.permits)
	c.okUnless(ex.mode != modePermit && ex.number != 0, "I1: hold %x/%d has a permit number, but is not in permit mode", req.session, req.seq)
	if ex.minTime > 0 {
		c.timed++
	}
	c.okUnless(ex.passed >= command.TenthsAll || ex.passed > 0 && ex.minTime == 0, "hold %x/%d: %d elapsed tenths are invalid for a minimum hold time of %d ns", req.session, req.seq, ex.passed, ex.minTime)
}

// kept checks a lock that has no holder but stays taken for its minimum hold time.
func (c *checker) kept(req *request) {
	c.keptLocks++
	c.held(req)
	c.okUnless(req.session != keptBy || req.seq != req.token, "kept lock %x/%d must have a zero session id, and its token as sequence number", req.session, req.seq)
	c.okUnless(req.extras().minTime == 0, "lock %q stays taken without a holder, but has no minimum hold time", req.lock)
	c.okUnless(req.acked || req.revoked || req.uncancellable || req.order != 0, "lock %q has no holder, but has fields that only a session's request may have", req.lock)
	c.lockAndTerms(req)
}

// lockAndTerms checks the limits of a wait or a hold.
func (c *checker) lockAndTerms(req *request) {
	c.okUnless(command.ValidName(req.lock) != "", "I7: request %x/%d has an invalid lock name", req.session, req.seq)
	if req.details == nil && req.ex == nil {
		return
	}
	ex := req.extras()
	c.okUnless(command.Valid(&command.Command{Session: someID, Seq: 1, Kind: &command.Command_LongTake{LongTake: &command.Take{
		Acquire: &command.Acquire{Lock: req.lock, Metadata: pairsTo(req.metadata())},
		Terms:   &command.Terms{Mode: command.Mode(ex.mode), Permits: ex.permits, LeastNanos: ex.minTime},
	}}}) != "", "I7: request %x/%d has invalid metadata, mode, permits or minimum hold time", req.session, req.seq)
	c.okUnless(ex.passedAt > c.s.ticks || ex.passedAt > 0 && (ex.minTime == 0 || req.state == stateWaiting), "request %x/%d: its minimum hold time has an invalid start tick, %d", req.session, req.seq, ex.passedAt)
	c.okUnless(ex.changes > 0 && req.state == stateWaiting, "wait %x/%d has a changed minimum hold time, which only a hold may have", req.session, req.seq)
	c.okUnless(req.ex != nil && *req.ex == noExtras, "I6: request %x/%d has an empty extras struct, which must be nil", req.session, req.seq)
	for _, s := range []string{ex.by, ex.reason, ex.owner, ex.agent} {
		c.okUnless(len(s) > command.NameBytesMax, "I7: request %x/%d: its owner, agent, requester or reason is too long", req.session, req.seq)
	}
}

// finished checks a request that neither waits nor holds.
func (c *checker) finished(sess *session, req *request) {
	c.okUnless(sess.plain != nil, "I5: plain session %x has a cached answer", req.session)
	c.okUnless(req.seq <= sess.ackMark, "I5: finished request %x/%d is still stored although it was acknowledged", req.session, req.seq)
	switch req.state {
	case stateGone:
		c.okUnless(req.gone == 0 || int(req.gone) > int(command.Gone_GONE_INVALID), "ended acquire %x/%d has no valid end reason", req.session, req.seq)
		c.okUnless(len(req.lock) > command.NameBytesMax, "I7: request %x/%d: the lock name is too long", req.session, req.seq)
	case stateAnswered:
		a := req.details.answer
		c.okUnless(a.kind < kindOpen || a.kind > kindRelease, "request %x/%d has a cached answer of unknown kind %d", req.session, req.seq, a.kind)
		c.okUnless(a.attachment > c.s.attachments, "I8: request %x/%d has a cached answer with attachment %d, which was never issued", req.session, req.seq, a.attachment)
	}
}

// someID is a placeholder session id for validating a command's other fields.
var someID = []byte("0123456789abcdef")

func (c *checker) session(sess *session) bool {
	c.bytes += sess.bytes()
	c.sum += sess.hash
	c.okUnless(sess.dirty || sess.deleted, "session %x is still flagged dirty or deleted after Apply", sess.id)
	c.okUnless(c.s.hashing && sess.hash != hashSession(sess), "I6: session %x has a stored hash that does not match its content", sess.id)
	n := c.of[sess.id]
	if n == nil {
		n = &counts{}
	}
	c.okUnless(*n != (counts{sess.waits, sess.holds, sess.answers, sess.ackedAbove}), "session %x: its counters do not match its requests", sess.id)
	c.okUnless(sess.waitsAndHolds() > command.WaitsAndHoldsMaxAt(c.s.version), "I7: session %x has too many waits and holds: %d", sess.id, sess.waitsAndHolds())
	c.okUnless(sess.answers > answersHighest, "I7: session %x has too many unacknowledged answers: %d", sess.id, sess.answers)
	c.okUnless(sess.ackedAbove > command.SinglesMax, "I7: session %x has too many selective acknowledgements: %d", sess.id, sess.ackedAbove)
	if sess.plain != nil {
		c.plain(sess)
	} else {
		c.client(sess)
	}
	return c.err == nil
}

func (c *checker) plain(sess *session) {
	c.plains++
	c.okUnless(sess.renewedAt > c.s.ticks, "plain session %x: renewed at tick %d, after the current tick %d", sess.id, sess.renewedAt, c.s.ticks)
	c.okUnless(sess.id != PlainID(sess.plain.owner, sess.plain.lock), "plain session %x: the id is not the hash of its owner and lock", sess.id)
	c.okUnless(sess.attachment|sess.incarnation|sess.ackMark != 0 || sess.agent != "" || len(sess.processes) > 0 || sess.leaseOnExit ||
		sess.secretHash != [command.SecretHashBytes]byte{}, "plain session %x has fields that only a client session may have", sess.id)
	c.okUnless(sess.plain.acquire != acquireID{} && (c.s.version < command.VersionSafeDefaults || sess.waitsAndHolds() != 1),
		"I1: plain session %x has an acquire id at cluster version %d, with %d waits and holds", sess.id, c.s.version, sess.waitsAndHolds())
	one := sess.holds == 1 && sess.waits == 0
	some := sess.holds == 0 && sess.waits > 0 && sess.waits <= command.PlainRequestsMax
	c.okUnless(!one && !some, "plain session %x has %d holds and %d waits, want either one hold or a limited number of waits", sess.id, sess.holds, sess.waits)
	c.okUnless(command.Valid(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: sess.plain.owner, Lock: sess.plain.lock, TtlNanos: sess.ttl, Identity: sess.identity,
	}}}) != "", "I7: plain session %x has an invalid owner, lock, TTL or identity", sess.id)
}

func (c *checker) client(sess *session) {
	c.okUnless(sess.attachment == 0 || sess.attachment > c.s.attachments, "I8: session %x: attachment %d was never issued", sess.id, sess.attachment)
	c.okUnless(command.Valid(&command.Command{Session: sess.id[:], Seq: 1, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: sess.secretHash[:], Agent: &command.Agent{Name: sess.agent, Incarnation: sess.incarnation},
		TtlNanos: sess.ttl, Identity: sess.identity,
	}}}) != "", "I7: session %x has an invalid id, agent, TTL or identity", sess.id)
	named := &command.Command{Session: sess.id[:], Kind: &command.Command_SetProgram{SetProgram: &command.SetProgram{Name: sess.program}}}
	c.okUnless(sess.program != "" && (c.s.version < command.VersionProgram || command.Valid(named) != ""),
		"I7: session %x has an invalid program name at cluster version %d", sess.id, c.s.version)
	ids := map[uint64]bool{}
	for _, p := range sess.processes {
		c.okUnless(ids[p.ID], "session %x lists process %d twice", sess.id, p.ID)
		c.okUnless(len(p.BootID) > command.BootIDBytesMax, "I7: session %x: a boot id is too long", sess.id)
		ids[p.ID] = true
	}
	c.okUnless(len(sess.processes) > command.ProcessesMax, "I7: session %x has too many processes: %d", sess.id, len(sess.processes))
}

// indexes checks that the derived indexes and counters match the requests.
func (c *checker) indexes() {
	s, waiters, holds, permits := c.s, 0, 0, 0
	var last *request // the previous hold
	s.locks.Scan(func(l lock) bool {
		waiters += int(l.waiters)
		c.okUnless(l.free(), "I4: lock %q has no holder, but is still in the index", l.name)
		c.okUnless(l.waiters > command.WaitersMax, "I7: lock %q has too many waiters: %d", l.name, l.waiters)
		several := uint32(0)
		for hold := range s.holds(l) {
			holds++
			c.okUnless(s.request(hold.session, hold.seq) != hold, "I1: lock %q has a hold that is not among the stored requests", l.name)
			c.okUnless(hold.mode() != s.firstHold(l).mode(), "I1: lock %q is held in two modes", l.name)
			if hold.mode().several() {
				several++
			}
			if hold.mode() == modePermit {
				permits++
				indexed, _ := s.permits.Get(hold)
				c.okUnless(indexed != hold, "I1: permit %d of lock %q is missing from the index of permits", hold.ex.number, l.name)
			}
			c.okUnless(hold.mode() == modePermit && last != nil && last.lock == l.name && last.ex.number == hold.ex.number, "I1: lock %q has two holders of permit %d", l.name, hold.extras().number)
			last = hold
		}
		c.okUnless(several != l.shares || l.shares > command.HoldersMax || l.shares > 0 && l.hold != nil, "I1: lock %q has an invalid set of shared holders: found %d, counter %d", l.name, several, l.shares)
		if wait := s.nextWaiter(l.name); wait != nil {
			_, ok := s.place(l, wait)
			c.okUnless(ok, "I4: lock %q could be granted to its first waiter, but was not", l.name)
		}
		return c.err == nil
	})
	counted := map[string]uint32{}
	s.queue.Scan(func(req *request) bool { counted[req.lock]++; return true })
	for name, n := range counted {
		l := s.lock(name)
		c.okUnless(l.waiters != n, "I4: lock %q: the waiter counter is %d, but the queue has %d", name, l.waiters, n)
	}
	c.okUnless(holds != c.holds+c.keptLocks, "I1: the lock index has %d holds, want %d", holds, c.holds+c.keptLocks)
	c.okUnless(s.shares.Len() > holds, "I1: the index has %d shared holds, but there are only %d holds", s.shares.Len(), holds)
	c.okUnless(s.permits.Len() != permits, "I1: the index has %d permits, but %d are held", s.permits.Len(), permits)
	c.okUnless(s.timed != c.timed || s.extrasCount != c.extrasCount, "%d holds have a minimum time and %d requests have optional fields, but the counters say %d and %d", c.timed, c.extrasCount, s.timed, s.extrasCount)
	c.okUnless(s.queue.Len() != c.waits || waiters != c.waits, "I4: the queues have %d waits and the locks count %d, but %d requests are waiting", s.queue.Len(), waiters, c.waits)
	c.okUnless(s.revoked != c.marked, "%d holds are revoked, but the counter says %d", c.marked, s.revoked)
	c.okUnless(s.plains != c.plains, "%d sessions are plain, but the counter says %d", c.plains, s.plains)
	c.okUnless(s.bytes != c.bytes, "the state has %d bytes, but the counter says %d", c.bytes, s.bytes)
	kept := 0
	for _, k := range s.keepers {
		kept += k.Locks
	}
	c.okUnless(kept != c.keptLocks, "%d locks are kept, but the users' counters say %d", c.keptLocks, kept)
	c.identities()
	c.tenants()
}

func (c *checker) tenants() {
	if c.err != nil {
		return // a request may lack its session
	}
	counted := &State{tables: c.s.tables, tenants: map[string]int64{}}
	c.s.sessions.Scan(func(sess *session) bool { counted.charge(sess.identity, RecordBytes+sess.bytes()); return true })
	c.s.requests.Scan(func(req *request) bool { counted.charge(counted.payer(req), req.overhead()+req.bytes()); return true })
	differ := len(counted.tenants) != len(c.s.tenants)
	for tenant, bytes := range counted.tenants {
		differ = differ || c.s.tenants[tenant] != bytes
	}
	c.okUnless(differ, "the tenants have %v bytes, but the counters say %v", counted.tenants, c.s.tenants)
}

func (c *checker) identities() {
	counted := map[string]uint32{}
	attached := map[uint64]bool{}
	c.s.sessions.Scan(func(sess *session) bool {
		counted[sess.identity]++
		c.okUnless(sess.attachment != 0 && attached[sess.attachment], "I8: two sessions have the same attachment number %d", sess.attachment)
		attached[sess.attachment] = true
		return true
	})
	c.okUnless(len(counted) != len(c.s.identities), "the sessions have %d identities, but the index has %d", len(counted), len(c.s.identities))
	for identity, n := range counted {
		c.okUnless(n != c.s.identities[identity] || n > command.SessionsMax, "I7: identity %q has %d sessions, which exceeds the limit or differs from its counter", identity, n)
	}
}

func (c *checker) header() {
	s := c.s
	c.okUnless(s.sum != c.sum, "I6: the stored hash does not match the state")
	c.okUnless(len(s.dirty) > 0, "some sessions are still flagged dirty after Apply")
	c.okUnless(s.token >= command.TokenLimit, "I2: the token counter %d has reached its limit", s.token)
	c.okUnless(s.raisedFrom > s.token, "I2: the token counter %d is below %d, from where it was raised", s.token, s.raisedFrom)
	c.okUnless(s.leadSeconds > command.LeadSecondsMax, "I2: the tokens' lead of %d s is above its limit", s.leadSeconds)
	c.okUnless(s.version < command.VersionFirst, "cluster version must be at least 1, got %d", s.version)
	set := &command.Command{Kind: &command.Command_SetVoters{SetVoters: &command.SetVoters{Voters: s.voters}}}
	c.okUnless(s.voters != 0 && (s.version < command.KindVersion(set) || command.Valid(set) != ""), "a target of %d voters is invalid at cluster version %d", s.voters, s.version)
	c.okUnless(s.ticks > 0 && s.version < command.VersionTicks, "the tick counter is %d, but cluster version %d has no ticks", s.ticks, s.version)
	c.okUnless(s.longCount != c.longCount, "%d minimum times are long or changed, but the counter says %d", c.longCount, s.longCount)
	c.okUnless(c.longCount > 0 && s.version < command.VersionLongMinimum, "cluster version %d allows no long or changed minimum time", s.version)
	c.okUnless(s.allRenewedAt > s.ticks, "all plain leases were renewed at tick %d, after the current tick %d", s.allRenewedAt, s.ticks)
	c.okUnless(len(s.clusterID) > command.NameBytesMax, "I7: the cluster id is too long")
}
