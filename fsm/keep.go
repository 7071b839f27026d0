package fsm

import "github.com/raftlock/raftlock/fsm/command"

// A lock can be taken for a minimum time. Suppose that cron starts the same job on fifty
// hosts in the same minute, and the job takes a second. With a minimum time of five minutes,
// the first host runs it, and the others find the lock taken, although its holder has
// released it.
//
// Such a lock becomes free only when the hold has ended and the time is over. If the hold ends
// first, the lock is "kept": a request in stateKept, which belongs to no session, occupies it. The
// leader measures the time and logs its end (Elapse). A new leader derives the elapsed time from
// the Tick entries in the log. Below cluster version 3, which has no ticks, the leader logs each
// tenth of the time instead.

// keptBy is the all-zero placeholder session id of requests in stateKept. No real session has it.
var keptBy ID

// mustKeep reports whether the lock stays taken for the rest of its minimum hold time after this
// hold ends. It does not if the hold was revoked, or if the grant never reached the client.
//
// A hold that is missing from a reconcile (GONE_UNNAMED) keeps the lock taken only if the client
// had acknowledged the acquire, because only then may its work have begun.
func mustKeep(sess *session, hold *request, why command.Gone) bool {
	switch why {
	case command.Gone_GONE_CANCELLED, command.Gone_GONE_REVOKED:
		return false
	case command.Gone_GONE_UNNAMED:
		if !hold.acked && hold.seq > sess.ackMark {
			return false
		}
	}
	return hold.extras().minTime > 0 && !hold.revoked
}

// keep replaces an ended hold with a placeholder (stateKept) that occupies the lock until the
// minimum hold time is over.
func (s *State) keep(sess *session, hold *request) {
	kept := hold.withExtras(func(ex *extras) {
		ex.owner, ex.agent = sess.owner(), sess.agent
		if sess.plain != nil && s.version >= command.VersionKeptUser {
			ex.asked, ex.by, ex.reason = false, sess.identity, ""
		}
	})
	kept.session, kept.seq, kept.state = keptBy, hold.token, stateKept
	kept.acked, kept.revoked, kept.uncancellable = false, false, false
	kept.details = newDetails(hold.metadata(), nil)
	s.putRequest(kept)
}

// setMinimum replaces the minimum time of a hold. The new time begins now.
func (s *State) setMinimum(sess *session, m *command.SetMinimum) *command.Result {
	hold := s.request(sess.id, m.Hold)
	switch {
	case hold == nil || hold.state != stateHolding:
		return refuse(command.Code_CODE_NOT_HELD, detailNotHeld)
	case !hold.isNamedBy(m.Token):
		return refuse(command.Code_CODE_STALE_TOKEN, detailStaleToken)
	case hold.revoked:
		return refuse(command.Code_CODE_NOT_HELD, "the lock is being revoked, which ends any minimum time: release it")
	case m.LeastNanos == 0 && hold.extras().minTime == 0:
		return standingResult(s.standing(hold))
	case hold.mode() == modeShared:
		return refuse(command.Code_CODE_INVALID, "minimum time: a shared lock cannot have one")
	}
	changed := hold.withExtras(func(ex *extras) {
		ex.minTime, ex.passed, ex.passedAt = m.LeastNanos, 0, 0
		if m.LeastNanos > 0 {
			ex.passedAt = s.ticks
		}
		ex.changes++
	})
	s.putRequest(changed)
	if m.LeastNanos == 0 {
		s.emitUntimed(hold)
	}
	s.emitTimed(sess, changed)
	return standingResult(s.standing(changed))
}

// elapse records how much of a minimum time has passed, unless the time was changed after the leader
// began to measure it.
func (s *State) elapse(e *command.Elapse, changes uint64) *command.Result {
	hold := s.holdWithToken(e.Lock, e.Token)
	if hold == nil || hold.extras().minTime == 0 {
		return refuse(command.Code_CODE_NOT_HELD, "the lock is not held for a minimum time with this token")
	}
	if hold.extras().changes != changes {
		return refuse(command.Code_CODE_STALE_TOKEN, "the minimum time has been changed")
	}
	over := e.Tenths >= command.TenthsAll
	if over && hold.state == stateKept {
		s.endKept(hold)
		s.passOn(hold.lock)
		return ok()
	}
	s.putRequest(hold.withExtras(func(ex *extras) {
		switch {
		case over:
			ex.minTime, ex.passed, ex.passedAt = 0, 0, 0
		case uint8(e.Tenths) > ex.passed: // count ticks from now, so that no time is counted twice
			ex.passed, ex.passedAt = uint8(e.Tenths), s.ticks
		}
	}))
	return ok()
}

// endKept frees a lock that stayed taken for its minimum hold time. The caller must then call
// passOn to grant the lock to waiters.
func (s *State) endKept(kept *request) {
	s.removeHold(kept)
	s.deleteRequest(kept)
	s.changed(ChangeFreed, nil, kept)
}

// holdWithToken returns a hold of the lock with this token, or nil if there is none. All shared
// holders of a lock have the same token.
func (t *tables) holdWithToken(name string, token uint64) *request {
	for hold := range t.holds(t.lock(name)) {
		if hold.token == token {
			return hold
		}
	}
	return nil
}
