package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// reconcile compares the state with the waits and holds that the sender thinks it has (design
// section 7). Holds and waits that the sender does not know are removed, and the answer says what
// became of each sequence that it named.
//
// The comparison is made when the command is applied, which may be long after the
// sender made its list. An acquire that was sent after the list was made is safe: its
// sequence is at or above next, and those are not touched.
func (s *State) reconcile(sess *session, r *command.ReconcilePage) *command.Result {
	if refusal := s.endRequests(sess, s.unnamed(sess, r), command.Gone_GONE_UNNAMED, false); refusal != nil {
		return refusal
	}
	return s.answerNamed(sess, r)
}

// unnamed returns the waits and holds of the page that the sender does not know. Either it did not
// name them, or it named them with another token. The second case happens only after a recovery
// from an old backup. Keeping such a hold would keep the lock for nobody.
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

// isNamed reports whether the first element of the list names this request, with the
// right token or with none.
func isNamed(req *request, named []*command.Belief) bool {
	if len(named) == 0 || named[0].GetSeq() != req.seq {
		return false
	}
	t := named[0].GetToken()
	return t == 0 || req.isNamedBy(t)
}

// answerNamed returns the answers for the named sequences, read from the state.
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
			// The sender had a token for it, so it was granted in a history that a
			// recovery has cut off. Answering "unseen" would let the acquire be sent
			// again, without the knowledge of the holder.
			st.State = command.Standing_STATE_GONE
		}
		out.Standings = append(out.Standings, st)
	}
	return out
}

// AnswerWithoutLog answers a reconcile that would change nothing but the
// acknowledgement, so that the leader need not log it. It also answers one that would
// be refused because of its session or attachment. For any other command it returns
// false.
//
// While AnswerWithoutLog is used, no other command for the session may be on its way
// into the log.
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
