package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// This file has every function that changes sessions and requests; the rules for when to
// change them are in other files. The functions here also update the indexes, the counts
// and the hash, so that no other code has to do it.

// editable returns a version of sess that may be modified: a copy, if a View may share sess
// (copy-on-write). Call it before any change, and use only the result afterwards.
func (s *State) editable(sess *session) *session {
	if sess.dirty {
		return sess
	}
	s.sum -= sess.hash
	s.countSession(sess, -1)
	if sess.epoch != s.epoch {
		c := *sess
		c.epoch = s.epoch
		sess = &c
		s.sessions.Set(sess)
	}
	sess.dirty = true
	s.dirty = append(s.dirty, sess)
	return sess
}

// rehash recomputes the hashes of the changed sessions and adds them to the state's hash and size.
func (s *State) rehash() {
	for i, sess := range s.dirty {
		sess.dirty = false
		if !sess.deleted {
			s.countSession(sess, 1)
		}
		if s.hashing && !sess.deleted {
			sess.hash = hashSession(sess)
			s.sum += sess.hash
		}
		s.dirty[i] = nil
	}
	s.dirty = s.dirty[:0]
}

// countSession adds a session's size to the counts (sign 1), or takes it out (-1).
func (s *State) countSession(sess *session, sign int64) {
	bytes := sign * sess.bytes()
	s.bytes += bytes
	s.charge(sess.identity, bytes)
}

func (s *State) addSession(sess *session) {
	sess.epoch, sess.dirty = s.epoch, true
	s.dirty = append(s.dirty, sess)
	s.sessions.Set(sess)
	s.identities[sess.identity]++
	s.charge(sess.identity, RecordBytes)
	if sess.plain != nil {
		s.plains++
	}
}

// deleteSession deletes a session, which must come from editable and have no waits or holds.
func (s *State) deleteSession(sess *session) {
	sess.deleted = true
	s.sessions.Delete(sess)
	s.charge(sess.identity, -RecordBytes)
	if sess.plain != nil {
		s.plains--
	}
	if s.identities[sess.identity]--; s.identities[sess.identity] == 0 {
		delete(s.identities, sess.identity)
	}
}

// putRequest adds a request to the state. If the session has a request with the same
// sequence, the new one replaces it.
func (s *State) putRequest(req *request) {
	if s.hashing {
		req.hash = hashRequest(req)
	}
	if was, replaced := s.requests.SetHint(req, &s.keys.requestHint); replaced {
		s.count(was, -1)
	}
	s.count(req, 1)
	switch req.state {
	case stateWaiting:
		s.queue.Set(req)
	case stateHolding, stateKept:
		s.setHold(req)
	}
}

// deleteRequest removes a request without leaving a tombstone.
func (s *State) deleteRequest(req *request) {
	s.requests.DeleteHint(req, &s.keys.requestHint)
	s.count(req, -1)
}

// count adds a request to the hash and to the counts (sign 1), or takes it out (-1).
func (s *State) count(req *request, sign int) {
	s.sum += uint64(sign) * req.hash
	bytes := req.bytes()
	s.bytes += int64(sign) * bytes
	s.charge(s.payer(req), int64(sign)*(req.overhead()+bytes))
	if req.state == stateKept {
		s.countKept(req, sign)
	}
	if req.ex != nil {
		s.extrasCount += sign
	}
	if req.extras().isLong() {
		s.longCount += sign
	}
	if req.state != stateWaiting && req.extras().minTime > 0 {
		s.timed += sign
	}
}

// enqueue adds a new acquire to the queue of its lock.
func (s *State) enqueue(sess *session, req *request) {
	s.order++
	req.state, req.order = stateWaiting, s.order
	l := s.lock(req.lock)
	req.lock = l.name // all waits for a lock share the bytes of its name
	l.waiters++
	s.setLock(l)
	sess.waits++
	s.putRequest(req)
	s.waitChanged(sess, req, false)
}

func (s *State) dequeue(sess *session, wait *request) *WaitChange {
	s.queue.Delete(wait)
	l := s.lock(wait.lock)
	l.waiters--
	s.setLock(l)
	sess.waits--
	return s.waitChanged(sess, wait, true)
}

// grant gives a lock to an acquire that is new, or that was just taken out of the queue. p must
// come from State.place, which checks for conflicting holds. grant returns the hold.
func (s *State) grant(sess *session, req *request, p place) *request {
	hold := *req
	hold.state, hold.token, hold.order = stateHolding, p.token, 0
	if hold.token == 0 {
		s.token++
		hold.token = s.token
	}
	if p.number != 0 {
		hold = *hold.withExtras(func(ex *extras) { ex.number = p.number })
	}
	if hold.extras().minTime > 0 {
		hold = *hold.withExtras(func(ex *extras) { ex.passedAt = s.ticks })
	}
	sess.holds++
	s.putRequest(&hold)
	s.changed(ChangeTaken, sess, &hold)
	return &hold
}

// emitTimed tells the leader to start a timer for a hold's minimum hold time, if it has one.
func (s *State) emitTimed(sess *session, hold *request) {
	if minTime := hold.extras().minTime; minTime > 0 {
		e := sess.eventAbout(EventTimed, hold)
		e.LeastNanos, e.Changes = minTime, hold.extras().changes
		s.emit(e)
	}
}

// emitUntimed tells the leader to drop the timer of a hold's minimum hold time, if it has one.
func (s *State) emitUntimed(hold *request) {
	if hold.extras().minTime != 0 {
		s.emit(Event{Kind: EventUntimed, Lock: hold.lock, Token: hold.token})
	}
}

// endRequest ends a wait or a hold (see end), and then grants the lock to the next waiters if
// possible.
func (s *State) endRequest(sess *session, req *request, why command.Gone, reason command.EndReason) {
	s.end(sess, req, why, reason)
	s.passOn(req.lock)
}

// end ends a wait or a hold. A plain session ends with its last wait or hold. The caller must then
// call passOn to grant the lock to waiters.
func (s *State) end(sess *session, req *request, why command.Gone, reason command.EndReason) {
	if req.state == stateWaiting {
		s.dequeue(sess, req).Gone = why
	} else {
		s.endHold(sess, req, mustKeep(sess, req, why)).Gone = why
	}
	s.rememberEnd(sess, req, why)
	if sess.plain != nil && sess.waitsAndHolds() == 0 {
		s.deleteSession(sess)
		s.emitEnded(sess, reason)
	}
}

// endHold removes a hold from its lock. If keep is true, the lock stays taken until its minimum
// hold time is over. The caller sets the reason in the returned Change.
func (s *State) endHold(sess *session, hold *request, keep bool) *Change {
	sess.holds--
	if hold.revoked {
		s.revoked--
	}
	s.removeHold(hold)
	if keep {
		s.keep(sess, hold)
		return s.changed(ChangeKept, sess, hold)
	}
	s.emitUntimed(hold)
	return s.changed(ChangeFreed, sess, hold)
}

// rememberEnd replaces an ended wait or hold with a tombstone, so that a delayed duplicate of its
// acquire has no effect. The tombstone stays until the client acknowledges the sequence number.
func (s *State) rememberEnd(sess *session, req *request, why command.Gone) {
	switch {
	case sess.plain != nil, req.seq <= sess.ackMark:
		s.deleteRequest(req)
	case req.acked:
		s.putRequest(&request{session: req.session, seq: req.seq, state: stateAcked})
	default:
		s.recordGone(sess, req.seq, req.lock, why)
	}
}

// recordGone stores a tombstone for an acquire that was refused or has ended, with the reason.
func (s *State) recordGone(sess *session, seq uint64, lock string, why command.Gone) *request {
	req := &request{session: sess.id, seq: seq, state: stateGone, lock: lock, gone: uint8(why)}
	sess.answers++
	s.putRequest(req)
	return req
}

// passOn grants a lock to the next waiters, in queue order, and stops at the first one that
// conflicts with the current holds. So shared waits never overtake an exclusive wait. If nobody
// holds the lock and nobody waits, the lock is deleted.
func (s *State) passOn(name string) {
	for {
		l := s.lock(name)
		if l.waiters == 0 {
			if l.free() && l.name != "" {
				s.deleteLock(l)
			}
			return
		}
		wait := s.nextWaiter(name)
		p, ok := s.place(l, wait)
		if !ok {
			return
		}
		sess := s.editable(s.session(wait.session))
		if sess.plain != nil {
			wait = s.plainMergeWaits(sess, wait)
		}
		s.dequeue(sess, wait).Granted = true
		hold := s.grant(sess, wait, p)
		s.emit(sess.eventAbout(EventGranted, hold))
		s.emitTimed(sess, hold)
		if !hold.mode().several() {
			return
		}
	}
}

// endRequests ends waits and holds of a session, but no more than EndedMax. It returns a refusal if
// some are left. Waits end first, and locks are granted last, so that no freed lock goes to a wait
// that is about to be removed. If notify is set, the session's agent is notified of each ended
// hold.
func (s *State) endRequests(sess *session, requests []*request, why command.Gone, notify bool) *command.Result {
	var ended []*request
	for _, state := range []requestState{stateWaiting, stateHolding} {
		for _, req := range requests {
			if req.state != state {
				continue
			}
			if len(ended) == command.EndedMax {
				s.passOnAll(ended)
				return refuseLimit(command.Limit_LIMIT_ENDED)
			}
			if notify && state == stateHolding {
				s.emitGone(sess, req, why)
			}
			s.end(sess, req, why, command.EndReason_END_REASON_CLOSED)
			ended = append(ended, req)
		}
	}
	s.passOnAll(ended)
	return nil
}

// endSession ends a session with all its waits and holds. Its locks are granted to others only
// afterwards, so that no freed lock goes to a wait of the same session (invariant I3).
//
// If the session has more than EndedMax waits and holds, endSession ends only that many and returns
// a refusal, and the command must be repeated. The agent is notified of each ended hold, because
// the session may still survive: another process may join, or the leader may withdraw the end.
func (s *State) endSession(sess *session, reason command.EndReason) *command.Result {
	waits, holds := s.waitsAndHoldsOf(sess.id)
	why := command.Gone_GONE_RELEASED
	if reason == command.EndReason_END_REASON_FORCED {
		why = command.Gone_GONE_REVOKED // so that no lock is kept for its minimum time
	}
	if len(waits)+len(holds) > command.EndedMax {
		return s.endRequests(sess, append(waits, holds...), why, true)
	}
	for _, wait := range waits {
		s.dequeue(sess, wait)
	}
	for _, hold := range holds {
		s.endHold(sess, hold, mustKeep(sess, hold, why)).Reason = reason
	}
	var all []*request
	s.requestsOf(sess.id, 0, func(req *request) bool { all = append(all, req); return true })
	for _, req := range all {
		s.deleteRequest(req)
	}
	s.deleteSession(sess)
	s.emitEnded(sess, reason)
	s.passOnAll(append(holds, waits...))
	return ok()
}

// passOnAll calls passOn for the locks of waits and holds that have ended. Holds come first, as in
// released versions: the order decides which grant gets which token, and all replicas must agree.
func (s *State) passOnAll(ended []*request) {
	for _, state := range []requestState{stateHolding, stateWaiting} {
		for _, req := range ended {
			if req.state == state {
				s.passOn(req.lock)
			}
		}
	}
}

func (s *State) emit(e Event) { s.events = append(s.events, e) }

func (s *State) emitEnded(sess *session, reason command.EndReason) {
	ended := sess.event(EventEnded)
	ended.Reason = reason
	s.emit(ended)
}

func (s *State) emitGone(sess *session, hold *request, why command.Gone) {
	gone := sess.eventAbout(EventGone, hold)
	gone.Gone = why
	s.emit(gone)
}
