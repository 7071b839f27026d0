package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// reconcile compares a session's waits and holds with the sender's list (design section 7).
// Unlisted waits and holds are removed, and the answer has the status of each listed request.
//
// The list may be old by the time the command is applied. Acquires sent after the list was made are
// not removed, because their sequence numbers are at least r.Next.
func (s *State) reconcile(sess *session, r *command.ReconcilePage) *command.Result {
	if refusal := s.endRequests(sess, s.unnamed(sess, r), command.Gone_GONE_UNNAMED, false); refusal != nil {
		return refusal
	}
	return s.answerNamed(sess, r)
}

// unnamed returns the waits and holds in the page's range that the sender did not list, or listed
// with another token. A token differs only after a restore from an old backup, and then no client
// owns the hold.
func (s *State) unnamed(sess *session, r *command.ReconcilePage) []*request {
	var unnamed []*request
	named := r.Named
	s.requestsOf(sess.id, r.From, func(req *request) bool {
		if req.seq >= r.Next {
			return false
		}
		for len(named) > 0 && named[0].GetSeq() < req.seq {
			named = named[1:]
		}
		if req.waitsOrHolds() && !isNamed(req, named) {
			unnamed = append(unnamed, req)
		}
		return true
	})
	return unnamed
}

// isNamed reports whether named[0] refers to req: the same sequence number, and a matching token or
// none.
func isNamed(req *request, named []*command.Belief) bool {
	if len(named) == 0 || named[0].GetSeq() != req.seq {
		return false
	}
	t := named[0].GetToken()
	return t == 0 || req.isNamedBy(t)
}

// answerNamed returns the current status or cached answer of each request that the reconcile lists.
func (s *State) answerNamed(sess *session, r *command.ReconcilePage) *command.Result {
	out := ok()
	for _, b := range r.Named {
		req := s.request(sess.id, b.GetSeq())
		if req != nil && req.state == stateAnswered {
			out.Answered = append(out.Answered, &command.Answered{Seq: req.seq, Result: answerResult(sess, req.details.answer)})
			continue
		}
		st := s.standingBySeq(sess, b.GetSeq())
		if st.State == command.Standing_STATE_UNSEEN && b.GetToken() != 0 {
			// The sender has a token, so the grant was in log entries that a recovery lost. Report
			// it as gone: "unseen" would make the agent resend the acquire without the holder
			// learning of the loss.
			st.State = command.Standing_STATE_GONE
		}
		out.Standings = append(out.Standings, st)
	}
	return out
}

// AnswerWithoutLog answers a reconcile without a log entry, if it would remove no wait or hold, or
// would be refused for its session or attachment. For any other command it returns false.
//
// The caller must ensure that no other command for the session is in flight.
func (s *State) AnswerWithoutLog(c *command.Command) (*command.Result, bool) {
	r := command.PageOf(c)
	if r == nil || command.KindVersion(c) > s.version || command.Valid(c) != "" {
		return nil, false
	}
	sess := s.session(ID(c.Session))
	if no := refuseUnlessAttached(sess, c); no != nil {
		return no, true
	}
	if len(s.unnamed(sess, r)) > 0 {
		return nil, false
	}
	return s.answerNamed(sess, r), true
}
