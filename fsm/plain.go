package fsm

import (
	"slices"

	"github.com/raftlock/raftlock/fsm/command"
)

// Plain requests (design section 6) come from callers such as curl, which have no session and no
// sequence numbers. There is one plain session for each combination of owner and lock:
//
//   - From cluster version 5, the session belongs to one acquire, and has one hold or one wait. A
//     repeat has that acquire's id. Any other acquire of the owner is refused, and changes nothing.
//   - Before version 5, all acquires of an owner share the session. It has one hold or several
//     waits, and one grant satisfies them all.
//   - The agent gives each wait a request id of its own, and from version 6 most tries. A hold lists
//     the ids of the requests that it satisfied. A cancel (the caller got no answer) removes its id,
//     and removing the last id releases the hold. A hold becomes *uncancellable* once a caller may be
//     relying on it: after it was returned to a request without an id, or renewed by its token.
//   - A plain session's TTL never decreases. Requests can be applied out of order, and a shorter
//     TTL must not cut a deadline that was given out.

// acquireID tells a repeat of an acquire from its owner's other acquires. It is zero for the kinds
// that have none.
type acquireID = [command.AcquireIDBytes]byte

func acquireIDOf(c *command.Command) (id acquireID) {
	copy(id[:], command.SoleTakeOf(c).GetAcquireId())
	return id
}

// PlainID returns the id of the session that plain requests of owner for lock use.
func PlainID(owner, lock string) ID { return command.PlainID(owner, lock) }

// RefuseSecondAcquire returns the refusal of a plain acquire whose owner has another acquire of the
// lock, and otherwise nil. It applies the rule of cluster version 5, whatever the state's version is.
func (s *State) RefuseSecondAcquire(c *command.Command) *command.Result {
	p := command.PlainAcquireOf(c)
	sess := s.session(PlainID(p.Owner, p.Lock))
	if sess == nil || sess.plain == nil || s.plainRepeats(sess, p, acquireIDOf(c)) {
		return nil
	}
	return s.refuseOwnerBusy(p.Lock)
}

func (s *State) refuseOwnerBusy(lock string) *command.Result {
	return &command.Result{
		Code: command.Code_CODE_HELD, Holder: s.holderOf(lock), OwnerBusy: true,
		Detail: "another acquire of this owner holds the lock or waits for it (to keep a lock, renew it; to repeat an acquire, send its request id)",
	}
}

// plainRepeats reports whether p repeats the acquire that a session belongs to. If p or the session has no acquire
// id, only the request id can show that: an older agent has sent p, or the session is from before version 5.
func (s *State) plainRepeats(sess *session, p *command.PlainAcquire, id acquireID) (repeats bool) {
	if id != (acquireID{}) && id == sess.plain.acquire {
		return true
	}
	s.requestsOf(sess.id, 0, func(req *request) bool {
		repeats = slices.Contains(req.requestIDs(), p.RequestId)
		return !repeats
	})
	return repeats
}

// HasSoleAcquire reports whether a plain session has an acquire id, which proves that no other acquire was
// answered with its hold.
func (s *State) HasSoleAcquire(id ID) bool {
	sess := s.session(id)
	return sess != nil && sess.plain != nil && sess.plain.acquire != acquireID{}
}

// plainAcquire takes the lock for an owner, or joins its queue. ex is nil for an
// ordinary exclusive lock.
func (s *State) plainAcquire(p *command.PlainAcquire, ex *extras, id acquireID, mayWait bool) *command.Result {
	sess := s.session(PlainID(p.Owner, p.Lock))
	if sess != nil && sess.plain == nil {
		if !s.evict(sess) {
			return refuse(command.Code_CODE_EXISTS, "a client's session uses the id of this owner and lock")
		}
		sess = nil
	}
	sole := s.version >= command.VersionSafeDefaults
	if sole && sess != nil && !s.plainRepeats(sess, p, id) {
		return s.refuseOwnerBusy(p.Lock)
	}
	if sess != nil && !s.plainAny(sess).allows(ex) {
		return refuse(command.Code_CODE_INVALID, "this owner has the lock, or waits for it, with another mode, number of permits or minimum time: release it first, or use another owner")
	}
	if sess != nil && sess.holds > 0 {
		return s.plainAcquireHeld(s.editable(sess), p, ex)
	}
	l := s.lock(p.Lock)
	fits, now := s.placeForNew(l, &request{lock: p.Lock, priority: p.Priority, ex: ex})
	// An owner that is already waiting must queue again: one grant will satisfy all its requests.
	now = now && (sess == nil || sess.waits == 0)
	if !now && !mayWait {
		return s.refuseHeld(command.Code_CODE_HELD, p.Lock)
	}
	if sess != nil {
		wait := s.plainWait(sess, p.RequestId)
		if sole && wait == nil {
			// The repeat comes through another agent, or a restarted one. It takes the wait over, so that
			// its cancel removes the wait, and the former agent's cancel does not.
			wait = s.plainAny(sess).withRequestIDs([]string{p.RequestId})
			s.putRequest(wait)
		}
		if wait != nil {
			s.plainRenewLease(s.editable(sess), p.TtlNanos)
			return s.plainResult(sess.id, wait)
		}
	}
	if refusal := s.plainRefuseLimit(sess, l, p); refusal != nil {
		return refusal
	}
	if sess == nil {
		sess = s.plainOpen(p, id)
	} else {
		sess = s.editable(sess)
		s.plainRenewLease(sess, p.TtlNanos)
	}
	req := newPlainRequest(sess, p)
	req.ex = ex
	if now {
		req.uncancellable = p.RequestId == ""
		req = s.grant(sess, req, fits)
		s.emitTimed(sess, req)
	} else {
		s.enqueue(sess, req)
		s.passOn(p.Lock) // with a higher priority, the new wait may be granted beside the current holders
		if sess.holds > 0 {
			req = s.plainHold(sess)
		}
	}
	return s.plainResult(sess.id, req)
}

// plainRefuseLimit refuses a new hold or wait that would exceed a limit. If sess is
// nil, the request would also open a new session.
func (s *State) plainRefuseLimit(sess *session, l lock, p *command.PlainAcquire) *command.Result {
	switch {
	case sess == nil && s.identities[p.Identity] >= command.SessionsMax:
		return refuseLimit(command.Limit_LIMIT_PLAIN_SESSIONS)
	case sess != nil && sess.waits >= command.PlainRequestsMax:
		return refuseLimit(command.Limit_LIMIT_PLAIN_WAITS)
	case l.waiters >= command.WaitersMax, s.tokensShort():
		return refuseLimit(command.Limit_LIMIT_HOLDS_AND_WAITS)
	}
	return nil
}

func (s *State) plainOpen(p *command.PlainAcquire, id acquireID) *session {
	sess := &session{
		id: PlainID(p.Owner, p.Lock), ttl: p.TtlNanos, identity: p.Identity,
		plain: &plain{owner: p.Owner, lock: p.Lock, acquire: id}, renewedAt: s.ticks,
	}
	s.addSession(sess)
	s.emit(Event{Kind: EventOpened, Session: sess.id, TTLNanos: sess.ttl})
	return sess
}

// newPlainRequest returns a new request of a plain session, with the session's next
// sequence.
func newPlainRequest(sess *session, p *command.PlainAcquire) *request {
	// Copy on write: views may still read the old struct.
	next := *sess.plain
	next.lastSeq++
	sess.plain = &next
	var ids []string
	if p.RequestId != "" {
		ids = []string{p.RequestId}
	}
	return &request{
		session: sess.id, seq: sess.plain.lastSeq, lock: sess.plain.lock, priority: p.Priority,
		details: newDetails(pairsOf(p.Metadata), ids),
	}
}

// plainAcquireHeld answers a repeat of the acquire that holds the lock, and before version 5 any acquire
// of its owner. The answer has the same token, and the lease is renewed, unless the hold is revoked.
func (s *State) plainAcquireHeld(sess *session, p *command.PlainAcquire, ex *extras) *command.Result {
	hold := s.plainHold(sess)
	// grantedToIt is true if this is a retry of a request that the hold was granted to.
	grantedToIt := !hold.uncancellable && slices.Contains(hold.requestIDs(), p.RequestId)
	hold = s.plainAddRequestID(hold, p.RequestId)
	if !hold.revoked {
		s.plainRenewLease(sess, p.TtlNanos)
		hold = s.plainAddMinTime(sess, hold, ex)
	}
	r := s.plainResult(sess.id, hold)
	r.Renewed = !grantedToIt
	return r
}

// plainAddMinTime gives a hold the minimum time that a new acquire names, unless it already has
// one. For a waiting caller, the agent sends the minimum time only after the grant. Otherwise an
// agent crash could leave the lock taken although no caller received it.
func (s *State) plainAddMinTime(sess *session, hold *request, named *extras) *request {
	if named == nil || named.minTime == 0 || hold.extras().minTime > 0 {
		return hold
	}
	hold = hold.withExtras(func(ex *extras) { ex.minTime, ex.passedAt = named.minTime, s.ticks })
	s.putRequest(hold)
	s.emitTimed(sess, hold)
	return hold
}

// plainAddRequestID records that one more request is answered with this hold. The hold becomes
// uncancellable if the request has no id to cancel it by, or if the list of ids is full.
func (s *State) plainAddRequestID(hold *request, id string) *request {
	if hold.uncancellable || slices.Contains(hold.requestIDs(), id) {
		return hold
	}
	if id == "" || len(hold.requestIDs()) >= command.PlainRequestsMax {
		hold = hold.withRequestIDs(nil)
		hold.uncancellable = true
	} else {
		ids := append(slices.Clone(hold.requestIDs()), id)
		slices.Sort(ids)
		hold = hold.withRequestIDs(ids)
	}
	s.putRequest(hold)
	return hold
}

// plainRenewLease renews the lease of a plain session. The TTL can rise here, but not
// fall.
func (s *State) plainRenewLease(sess *session, ttl uint64) {
	sess.ttl = max(sess.ttl, ttl)
	sess.renewedAt = s.ticks
	s.emit(Event{Kind: EventRenewed, Session: sess.id, TTLNanos: sess.ttl})
}

// plainResult describes a plain hold or wait for its caller. It leaves out the
// sequence, which is internal.
func (s *State) plainResult(id ID, req *request) *command.Result {
	r := standingResult(s.standing(req))
	r.Standings[0].Seq = 0
	r.TtlNanos = s.session(id).ttl
	return r
}

// plainHold returns the hold of a plain session that has one.
func (s *State) plainHold(sess *session) *request {
	_, holds := s.waitsAndHoldsOf(sess.id)
	return holds[0]
}

// plainAny returns a plain session's hold or else its first wait. The result is never nil.
func (s *State) plainAny(sess *session) (found *request) {
	s.requestsOf(sess.id, 0, func(req *request) bool { found = req; return false })
	return found
}

// plainWait returns the session's wait with this request id, or nil.
func (s *State) plainWait(sess *session, requestID string) *request {
	waits, _ := s.waitsAndHoldsOf(sess.id)
	for _, wait := range waits {
		if wait.requestIDs()[0] == requestID {
			return wait
		}
	}
	return nil
}

// plainMergeWaits dequeues a plain session's other waits before one is granted. Before version 5 the
// grant satisfies them all, so the returned wait has all their request ids. From then on it satisfies only the
// newest, because a wait that was repeated after its agent's restart has left the older ones behind.
func (s *State) plainMergeWaits(sess *session, granted *request) *request {
	waits, _ := s.waitsAndHoldsOf(sess.id)
	if len(waits) == 1 {
		return granted
	}
	var ids []string
	for _, wait := range waits {
		ids = append(ids, wait.requestIDs()...)
		if wait.seq != granted.seq {
			s.dequeue(sess, wait)
			s.deleteRequest(wait)
		}
	}
	if s.version >= command.VersionSafeDefaults {
		return granted.withRequestIDs(waits[len(waits)-1].requestIDs())
	}
	slices.Sort(ids)
	return granted.withRequestIDs(ids)
}

// plainHoldWithToken returns the hold of a lock and its session, if owner holds the
// lock with this token. Otherwise it returns a refusal.
func (s *State) plainHoldWithToken(owner, name string, token uint64) (*session, *request, *command.Result) {
	if s.lock(name).free() {
		return nil, nil, refuse(command.Code_CODE_NOT_HELD, "nobody holds the lock")
	}
	sess := s.session(PlainID(owner, name))
	if sess == nil || sess.plain == nil || sess.holds == 0 {
		if s.shownHold(s.lock(name)).state == stateKept {
			return nil, nil, refuse(command.Code_CODE_NOT_HELD, detailKept)
		}
		return nil, nil, s.refuseHeld(command.Code_CODE_NOT_OWNER, name)
	}
	hold := s.plainHold(sess)
	if hold.token != token {
		return nil, nil, refuse(command.Code_CODE_STALE_TOKEN, detailStaleToken)
	}
	return s.editable(sess), hold, nil
}

func (s *State) plainRenew(p *command.PlainRenew) *command.Result {
	sess, hold, refusal := s.plainHoldWithToken(p.Owner, p.Lock, p.Token)
	if refusal != nil {
		return refusal
	}
	hold = s.plainAddRequestID(hold, "")
	if !hold.revoked {
		s.plainRenewLease(sess, p.TtlNanos)
	}
	return s.plainResult(sess.id, hold)
}

func (s *State) plainRelease(p *command.PlainRelease) *command.Result {
	sess, hold, refusal := s.plainHoldWithToken(p.Owner, p.Lock, p.Token)
	if refusal != nil {
		return refusal
	}
	r := ok()
	r.TtlNanos = sess.ttl
	s.endRequest(sess, hold, command.Gone_GONE_RELEASED, command.EndReason_END_REASON_CLOSED)
	return r
}

// plainExit is a release that watchers see as the exit of the holder's process.
func (s *State) plainExit(p *command.PlainRelease) *command.Result {
	first := len(s.changes)
	r := s.plainRelease(p)
	if r.Code == command.Code_CODE_OK { // the hold's end comes before the grants to waiters
		s.changes[first].Gone, s.changes[first].Reason = command.Gone_GONE_UNSPECIFIED, command.EndReason_END_REASON_EXITED
	}
	return r
}

// plainCancel cancels one request. If the request waits, its wait is removed. If it was
// satisfied by a hold, it is removed from that hold, and the answer contains the token
// of the hold.
func (s *State) plainCancel(p *command.PlainCancel) *command.Result {
	sess := s.session(PlainID(p.Owner, p.Lock))
	if sess == nil || sess.plain == nil {
		return refuseNotWaiting()
	}
	req := s.plainWait(sess, p.RequestId)
	if sess.holds > 0 {
		req = s.plainHold(sess)
	}
	if req == nil || !slices.Contains(req.requestIDs(), p.RequestId) {
		return refuseNotWaiting()
	}
	sess = s.editable(sess)
	if len(req.requestIDs()) == 1 {
		s.endRequest(sess, req, command.Gone_GONE_CANCELLED, command.EndReason_END_REASON_CLOSED)
	} else {
		others := slices.DeleteFunc(slices.Clone(req.requestIDs()), func(id string) bool { return id == p.RequestId })
		s.putRequest(req.withRequestIDs(others))
	}
	return standingResult(&command.Standing{
		State: command.Standing_STATE_GONE, Lock: p.Lock, Token: req.token, Gone: command.Gone_GONE_CANCELLED,
	})
}

func refuseNotWaiting() *command.Result {
	return refuse(command.Code_CODE_NOT_WAITING, "no request with this id is waiting")
}
