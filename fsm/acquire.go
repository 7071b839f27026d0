package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// acquire takes the lock, or joins its queue. Two acquires of one session compete like
// those of two different sessions. ex is nil for an ordinary exclusive lock.
//
// If the session has too many holds and waits, the queue is full or tokens run short,
// acquire records the request as gone and changes nothing else. It has to record it:
// otherwise a late copy of the same request could take the lock when nobody waits for
// the answer any more. If the session has too many unacknowledged answers, the request
// is not recorded, since that would add one more.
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

// placeForNew returns the place of a new acquire if it can be granted at once: it is compatible
// with the current holds, and no waiter is ahead of it.
func (s *State) placeForNew(l lock, req *request) (p place, ok bool) {
	p, ok = s.place(l, req)
	return p, ok && (l.waiters == 0 || s.nextWaiter(l.name).priority < req.priority)
}

// JoinsQueue reports whether a command would only put a request into the queue of a lock that somebody
// else has.
func (s *State) JoinsQueue(c *command.Command) bool {
	a := command.AcquireOf(c)
	return a != nil && !a.Try && s.lock(a.Lock).hold != nil
}

// tokensShort reports whether the remaining tokens are reserved for the acquires that
// wait already. Each of them needs a token when it is granted, and that grant cannot be
// refused.
func (s *State) tokensShort() bool { return s.token >= command.TokenLimit-command.TokenReserve }

// release ends a hold.
//
// If the command has a sequence, its answer is cached. If it has none, an agent or the
// leader made it. It is then safe to repeat, because it names both the hold and the
// token. The agent that serves the session did not necessarily ask for such a release,
// so an event informs it.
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

// standingBySeq describes the acquire with this sequence, even if the state has
// forgotten it or has never seen it.
func (s *State) standingBySeq(sess *session, seq uint64) *command.Standing {
	if req := s.request(sess.id, seq); req != nil {
		return s.standing(req)
	}
	if seq <= sess.ackMark {
		return &command.Standing{Seq: seq, State: command.Standing_STATE_GONE}
	}
	return &command.Standing{Seq: seq, State: command.Standing_STATE_UNSEEN}
}
