package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// acquire takes the lock, or joins its queue. Two acquires of one session compete like
// those of two different sessions. ex is nil for an ordinary exclusive lock.
//
// An acquire that exceeds a limit (holds and waits, queue length, tokens) is refused and recorded
// as gone. Without that record, a delayed duplicate could take the lock after the caller has given
// up. An acquire that is refused for too many unacknowledged answers is not recorded, because the
// record would count as another answer.
func (s *State) acquire(sess *session, seq uint64, a *command.Acquire, ex *extras) *command.Result {
	if again := s.answerRepeated(sess, seq, kindAcquire); again != nil {
		return again
	}
	if refusal := refuseIfFull(sess, command.AnswersMax); refusal != nil {
		return refusal
	}
	req := &request{
		session: sess.id, seq: seq, lock: a.Lock, priority: a.Priority,
		details: newDetails(pairsOf(a.Metadata), nil), ex: ex,
	}
	l := s.lock(a.Lock)
	p, ok := s.placeForNew(l, req)
	switch {
	case a.Try && !ok:
		return s.goneResult(s.recordGone(sess, seq, a.Lock, command.Gone_GONE_REFUSED))
	case sess.waitsAndHolds() >= command.WaitsAndHoldsMaxAt(s.version), l.waiters >= command.WaitersMax, s.tokensShort():
		return s.goneResult(s.recordGone(sess, seq, a.Lock, command.Gone_GONE_LIMIT))
	case !ok:
		s.enqueue(sess, req)
	default:
		req = s.grant(sess, req, p)
		s.emitTimed(sess, req)
	}
	return standingResult(s.standing(req))
}

// placeForNew reports whether a new acquire can be granted at once: it is compatible with the
// current holds, and no waiter is ahead of it. p has the token or permit number that it would get.
func (s *State) placeForNew(l lock, req *request) (p place, ok bool) {
	p, ok = s.place(l, req)
	return p, ok && (l.waiters == 0 || s.nextWaiter(l.name).priority < req.priority)
}

// JoinsQueue reports whether c is a blocking acquire of a lock that is held exclusively, and so
// would only be queued.
func (s *State) JoinsQueue(c *command.Command) bool {
	a := command.AcquireOf(c)
	return a != nil && !a.Try && s.lock(a.Lock).hold != nil
}

// tokensShort reports whether the token counter is so near its limit that new acquires must be
// refused. The remaining tokens are reserved for queued acquires, whose grants cannot fail.
func (s *State) tokensShort() bool { return s.token >= command.TokenLimit-command.TokenReserve }

// release ends a hold.
//
// A client's release has a sequence number, and its answer is cached. A release from an agent or
// the leader has none, and is idempotent because it names both the hold and the token. It also
// emits an event, because the session's agent may not be the sender.
func (s *State) release(sess *session, seq uint64, r *command.Release) *command.Result {
	if again := s.answerRepeated(sess, seq, kindRelease); again != nil {
		return again
	}
	a := answer{kind: kindRelease, code: command.Code_CODE_OK}
	hold := s.request(sess.id, r.Hold)
	switch {
	case hold == nil || hold.state != stateHolding:
		a.code = command.Code_CODE_NOT_HELD
	case !hold.isNamedBy(r.Token):
		a.code = command.Code_CODE_STALE_TOKEN
	default:
		why, reason := releasedWhy(hold, seq, r.Lost)
		if seq == 0 {
			s.emitGone(sess, hold, why)
		}
		s.endRequest(sess, hold, why, reason)
	}
	if seq == 0 || sess.answers >= command.AnswersHardMax {
		return answerResult(sess, a)
	}
	return s.cacheAnswer(sess, seq, a)
}

func releasedWhy(hold *request, seq uint64, lost bool) (command.Gone, command.EndReason) {
	switch {
	case lost:
		return command.Gone_GONE_LOST, command.EndReason_END_REASON_CLOSED
	case seq == 0 && hold.revoked:
		return command.Gone_GONE_REVOKED, command.EndReason_END_REASON_FORCED
	}
	return command.Gone_GONE_RELEASED, command.EndReason_END_REASON_CLOSED
}

// cancel undoes an acquire, whether it waits, holds or is gone already. If the acquire
// has not arrived yet, it is recorded as gone, so that it has no effect when it arrives.
func (s *State) cancel(sess *session, target uint64) *command.Result {
	const why = command.Gone_GONE_CANCELLED
	req := s.request(sess.id, target)
	switch {
	case req != nil && req.waitsOrHolds():
		s.endRequest(sess, req, why, command.EndReason_END_REASON_CLOSED)
	case req != nil && req.state == stateAnswered:
		return refuse(command.Code_CODE_USED_UP, "cannot cancel: the request with this sequence is not an acquire")
	case req != nil || target <= sess.ackMark:
	case sess.answers >= command.AnswersHardMax:
		return refuseLimit(command.Limit_LIMIT_ANSWERS)
	default:
		s.recordGone(sess, target, "", why)
	}
	return standingResult(s.standingBySeq(sess, target))
}

// standingBySeq returns the status of the acquire with this sequence number, even if the state has
// no record of it.
func (s *State) standingBySeq(sess *session, seq uint64) *command.Standing {
	if req := s.request(sess.id, seq); req != nil {
		return s.standing(req)
	}
	if seq <= sess.ackMark {
		return &command.Standing{Seq: seq, State: command.Standing_STATE_GONE}
	}
	return &command.Standing{Seq: seq, State: command.Standing_STATE_UNSEEN}
}
