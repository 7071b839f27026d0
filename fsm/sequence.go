package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// acknowledge records which answers the client has received: cumulatively up to mark, and
// selectively for the sequence numbers in above. The session's ackMark never decreases.
//
// Acknowledged answers are dropped from the cache, but waits and holds stay. A request that arrives
// after its sequence number was acknowledged is refused as stale.
func (s *State) acknowledge(sess *session, mark uint64, above []uint64) {
	if sess.plain != nil {
		return
	}
	if mark > sess.ackMark {
		s.raiseMark(sess, mark)
	}
	for _, seq := range above {
		if seq > sess.ackMark && sess.ackedAbove < command.SinglesMax {
			s.acknowledgeOne(sess, seq)
		}
	}
}

// raiseMark acknowledges all sequence numbers up to mark. It scans only those above the previous
// ackMark, because earlier calls have cleaned up the rest.
func (s *State) raiseMark(sess *session, mark uint64) {
	var passed []*request
	s.requestsOf(sess.id, sess.ackMark+1, func(req *request) bool {
		if req.seq > mark {
			return false
		}
		if !req.waitsOrHolds() || req.acked {
			passed = append(passed, req)
		}
		return true
	})
	sess.ackMark = mark
	for _, req := range passed {
		switch {
		case req.waitsOrHolds():
			if req.acked {
				sess.ackedAbove--
			}
			c := *req
			c.acked = false
			s.putRequest(&c)
		case req.state == stateAcked:
			sess.ackedAbove--
			s.deleteRequest(req)
		default:
			sess.answers--
			s.deleteRequest(req)
		}
	}
}

func (s *State) acknowledgeOne(sess *session, seq uint64) {
	req := s.request(sess.id, seq)
	if req != nil && (req.acked || req.state == stateAcked) {
		return
	}
	sess.ackedAbove++
	if req != nil && req.waitsOrHolds() {
		c := *req
		c.acked = true
		s.putRequest(&c)
		return
	}
	if req != nil {
		sess.answers--
	}
	s.putRequest(&request{session: sess.id, seq: seq, state: stateAcked})
}

// answerRepeated answers a duplicate request. It returns nil if the sequence number is new or 0;
// the caller then executes the request.
//
// An acquire that still waits or holds gets its current status, even if the client has acknowledged
// an earlier answer.
func (s *State) answerRepeated(sess *session, seq uint64, kind requestKind) *command.Result {
	if seq == 0 {
		return nil
	}
	req := s.request(sess.id, seq)
	if req != nil && kind == kindAcquire && req.waitsOrHolds() {
		return standingResult(s.standing(req))
	}
	if seq <= sess.ackMark || req != nil && (req.acked || req.state == stateAcked) {
		return refuse(command.Code_CODE_STALE_SEQUENCE, "the client has already acknowledged this sequence: use a new one")
	}
	if req == nil {
		return nil
	}
	switch {
	case kind == kindAcquire && req.state == stateGone:
		return s.goneResult(req)
	case req.state == stateAnswered && req.details.answer.kind == kind:
		return answerResult(sess, req.details.answer)
	}
	return refuse(command.Code_CODE_USED_UP, "the sequence was used by another kind of request")
}

func standingResult(st *command.Standing) *command.Result {
	return &command.Result{Code: command.Code_CODE_OK, Standings: []*command.Standing{st}}
}

// goneResult answers an acquire that was refused or has ended. A retry gets the same code as the
// first attempt.
func (s *State) goneResult(req *request) *command.Result {
	r := ok()
	switch command.Gone(req.gone) {
	case command.Gone_GONE_REFUSED:
		r = s.refuseHeld(command.Code_CODE_HELD, req.lock)
	case command.Gone_GONE_LIMIT:
		r = refuseLimit(command.Limit_LIMIT_HOLDS_AND_WAITS)
	}
	r.Standings = []*command.Standing{s.standing(req)}
	return r
}

// cacheAnswer stores a request's answer for retries.
func (s *State) cacheAnswer(sess *session, seq uint64, a answer) *command.Result {
	if seq > sess.ackMark {
		sess.answers++
		s.putRequest(&request{session: sess.id, seq: seq, state: stateAnswered, details: &details{answer: a}})
	}
	return answerResult(sess, a)
}

// answerResult builds the result for a cached answer. It reports the current TTL, even on a retry
// after a TTL change, because the holder deadline is computed from it.
func answerResult(sess *session, a answer) *command.Result {
	r := &command.Result{Code: a.code, Attachment: a.attachment, Incarnation: a.incarnation}
	if a.kind != kindRelease {
		r.TtlNanos = sess.ttl
	}
	switch a.code {
	case command.Code_CODE_NOT_HELD:
		r.Detail = detailNotHeld
	case command.Code_CODE_STALE_TOKEN:
		r.Detail = detailStaleToken
	}
	return r
}

// refuseIfFull refuses a request with a new sequence if the session has too many
// unacknowledged answers.
func refuseIfFull(sess *session, limit uint32) *command.Result {
	if sess.answers < limit {
		return nil
	}
	return refuseLimit(command.Limit_LIMIT_ANSWERS)
}
