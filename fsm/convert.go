package fsm

import "github.com/raftlock/raftlock/fsm/command"

// convert changes the mode of a hold, and never waits: an exclusive hold becomes shared, or a
// shared hold becomes exclusive if nobody else shares the lock. The hold gets a new token, so that
// the protected resource can tell writes before the conversion from writes after it.
//
// convert is idempotent: a retry with the old token returns the new token.
func (s *State) convert(sess *session, c *command.Convert) *command.Result {
	hold := s.request(sess.id, c.Hold)
	switch {
	case hold == nil || hold.state != stateHolding:
		return refuse(command.Code_CODE_NOT_HELD, detailNotHeld)
	case !hold.isNamedBy(c.Token):
		return refuse(command.Code_CODE_STALE_TOKEN, detailStaleToken)
	case hold.mode() == mode(c.Mode):
		return standingResult(s.standing(hold))
	case hold.revoked: // the token must not change: the leader releases a revoked hold by its token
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
	s.passOn(hold.lock) // after a downgrade, shared waiters can be granted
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

// isNamedBy reports whether token is the hold's current token, or its token before the last
// conversion.
func (req *request) isNamedBy(token uint64) bool {
	return token == req.token || token != 0 && token == req.extras().former
}
