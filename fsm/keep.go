package fsm

import "github.com/raftlock/raftlock/fsm/command"

// A lock can be taken for a minimum time. Suppose that cron starts the same job on fifty
// hosts in the same minute, and the job takes a second. With a minimum time of five minutes,
// the first host runs it, and the others find the lock taken, although its holder has
// released it.
//
// So a hold with a minimum time ends when two things are true: its holder is gone, and the time is
// over. If the holder goes first, the lock is "kept": it stays taken, by a request in stateKept
// that belongs to no session. The leader measures the time, and logs its end (Elapse). A new leader
// learns from the ticks how much has passed. Below cluster version 3 there are none, and each tenth
// is logged instead.

// keptBy is the session of all requests in stateKept. No session has this id.
var keptBy ID

// mustKeep reports whether a hold that ends now is kept for the rest of its minimum time. A hold
// whose grant never reached its client is not kept. Neither is one that was taken away, whether or
// not its holder obeyed and released it.
//
// A client that lost a hold leaves it out of its next reconcile, as if it had never heard of
// the hold. But it has acknowledged the acquire, so the work may have begun.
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

// keep replaces a hold whose holder is gone with a request in stateKept.
func (s *State) keep(sess *session, hold *request) {
	kept := hold.withExtras(func(ex *extras) { ex.owner, ex.agent = sess.owner(), sess.agent })
	kept.session, kept.seq, kept.state = keptBy, hold.token, stateKept
	kept.acked, kept.revoked, kept.uncancellable = false, false, false
	kept.details = newDetails(hold.metadata(), nil)
	s.putRequest(kept)
}

// elapse records how much of a minimum time has passed.
func (s *State) elapse(e *command.Elapse) *command.Result {
	hold := s.holdWithToken(e.Lock, e.Token)
	if hold == nil || hold.extras().minTime == 0 {
		return refuse(command.Code_CODE_NOT_HELD, "the lock is not held for a minimum time with this token")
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
		case uint8(e.Tenths) > ex.passed: // these tenths include the ticks so far
			ex.passed, ex.passedAt = uint8(e.Tenths), s.ticks
		}
	}))
	return ok()
}

// endKept frees a lock that was kept without a holder. The caller must call passOn for the lock
// afterwards.
func (s *State) endKept(kept *request) {
	s.removeHold(kept)
	s.deleteRequest(kept)
	s.changed(ChangeFreed, nil, kept)
}

// holdWithToken returns a hold of the lock with this token, or nil if there is none. If
// several share the lock, they have the same token.
func (t *tables) holdWithToken(name string, token uint64) *request {
	for hold := range t.holds(t.lock(name)) {
		if hold.token == token {
			return hold
		}
	}
	return nil
}
