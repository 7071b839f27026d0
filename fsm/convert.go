package fsm

import "github.com/raftlock/raftlock/fsm/command"

// convert changes the mode of a hold, and never waits: an exclusive hold becomes shared, or
// a shared hold becomes exclusive if nobody else shares the lock. The hold gets a new token,
// so that the resource can tell what was written before from what is written after.
//
// If the client did not get the answer, it still names the hold by the former token, and a
// repeated convert only tells it the new one.
func (s *State) convert(sess *session, c *command.Convert) *command.Result {
	hold := s.request(sess.id, c.Hold)
	switch {
	case hold == nil || hold.state != stateHolding:
		return refuse(command.Code_CODE_NOT_HELD, detailNotHeld)
	case !hold.isNamedBy(c.Token):
		return refuse(command.Code_CODE_STALE_TOKEN, detailStaleToken)
	case hold.mode() == mode(c.Mode):
		return standingResult(s.standing(hold))
	case hold.revoked: // the leader's release will name the current token, so that must not change
		return refuse(command.Code_CODE_NOT_HELD, "the lock is being revoked and cannot be converted: release it")
	case hold.mode() == modePermit || hold.extras().minTime > 0:
		return refuse(command.Code_CODE_INVALID, "mode: a lock with permits or a minimum time cannot be converted")
	case hold.mode() == modeShared && s.lock(hold.lock).shares > 1:
		return s.refuseHeld(command.Code_CODE_HELD, hold.lock)
	case s.tokensShort():
		return refuseLimit(command.Limit_LIMIT_HOLDS_AND_WAITS)
	}
	s.removeHold(hold)
	s.token++
	converted := hold.withExtras(func(ex *extras) { ex.mode, ex.former = mode(c.Mode), hold.token })
	converted.token = s.token
	s.putRequest(converted)
	s.changed(ChangeConverted, sess, converted)
	s.passOn(hold.lock) // others may share it now
	return standingResult(s.standing(converted))
}

// describe replaces the metadata of a hold.
func (s *State) describe(sess *session, d *command.Describe) *command.Result {
	hold := s.request(sess.id, d.Hold)
	switch {
	case hold == nil || hold.state != stateHolding:
		return refuse(command.Code_CODE_NOT_HELD, detailNotHeld)
	case !hold.isNamedBy(d.Token):
		return refuse(command.Code_CODE_STALE_TOKEN, detailStaleToken)
	}
	c := *hold
	c.details = newDetails(pairsOf(d.Metadata), nil)
	s.putRequest(&c)
	s.changed(ChangeDescribed, sess, &c)
	return standingResult(s.standing(&c))
}

// isNamedBy reports whether a client that names this token means the hold: it is the token
// of the hold, or the one that it had before it was converted.
func (req *request) isNamedBy(token uint64) bool {
	return token == req.token || token != 0 && token == req.extras().former
}
