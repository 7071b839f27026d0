package session

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/reason"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/measure"
	"github.com/raftlock/raftlock/telemetry/tracing"
)

// addRequest begins a request, or finds that it repeats one that is not finished.
func (s *session) addRequest(e *entry, t *api.Trace) {
	s.noteSequence(e.seq)
	old := s.entries[e.seq]
	if old == nil {
		e.spans = s.startSpans(e, t)
		s.meter.asked(e)
	} else if old.spans == nil && !old.reported {
		old.spans = s.startSpans(e, t) // an older start of this agent had it
	}
	if old != nil {
		// The application asks again over a new stream. If it was told that it holds the
		// lock, this agent can answer. If not, the request is sent again, and the cluster
		// repeats its first answer.
		if old.cmd == nil {
			old.claim.End()
			old.cmd, old.claim = e.cmd, e.claim
		}
		old.answered = old.reported
		if old.reported {
			st := standingOf(s, old, &command.Standing{State: command.Standing_STATE_HELD, Token: old.token})
			s.sendAnswer(&api.Answer{Seq: old.seq, Reason: api.Reason_REASON_OK, Standing: st})
			return
		}
		if old.sentOn == nil || old.sentOn != s.host.up {
			s.sendRequest(old) // otherwise its answer is on its way
		}
		return
	}
	if len(s.entries) >= s.entriesMax() {
		s.sendAnswer(&api.Answer{Seq: e.seq, Reason: api.Reason_REASON_LIMIT, Detail: fmt.Sprintf("this session has %d locks and unanswered requests, which is the limit: release some, or open another session", s.entriesMax())})
		e.ends(api.Reason_REASON_LIMIT)
		e.claim.End()
		s.meter.reportedEnd(e, api.Reason_REASON_LIMIT)
		s.restoreTTL(e)
		return
	}
	s.entries[e.seq] = e
	s.sendRequest(e)
}

// acquire asks for a lock. Without terms it is an ordinary exclusive one.
func (s *session) acquire(q *api.Acquire, terms *api.Terms, t *api.Trace) {
	if q.GetSeq() == 0 {
		s.sendAnswer(&api.Answer{Reason: api.Reason_REASON_INVALID, Detail: "an acquire needs a sequence from 1"})
		return
	}
	if _, cancelled := s.repeated[repeatedKey{kind: repeatCancel, seq: q.Seq}]; cancelled {
		return // its cancel is on the way, and the answer to that answers both
	}
	if s.entries[q.Seq] == nil { // otherwise it is a repetition, which is always allowed
		if s.host.draining {
			s.refuseAcquire(q, t, DrainReason, drainText)
			return
		}
		if later, ok := s.host.admits(s.opener.peer.Identity()); !ok {
			s.refuseAcquire(q, t, api.Reason_REASON_RATE_LIMITED, reason.TooMany("requests of this user", s.host.cfg.Limits, later))
			return
		}
	}
	a := &command.Acquire{Lock: q.Lock, Try: q.Try, Priority: q.Priority, Metadata: pairsOf(q.Metadata)}
	c := &command.Command{Session: s.id[:], Seq: q.Seq, Kind: &command.Command_Acquire{Acquire: a}}
	if terms != nil {
		c.Kind = &command.Command_Take{Take: &command.Take{Acquire: a, Terms: TermsOf(terms)}}
	}
	if complaint := command.Valid(c); complaint != "" { // see valid
		s.refuseAcquire(q, t, api.Reason_REASON_INVALID, complaint)
		return
	}
	claim, why, detail := s.claim(q)
	e := &entry{seq: q.Seq, acquire: true, lock: q.Lock, cmd: c, claim: claim}
	if why == api.Reason_REASON_LIMIT && s.recount(e, q, t) {
		return
	}
	if why != api.Reason_REASON_OK {
		s.refuseAcquire(q, t, why, detail)
		return
	}
	s.addRequest(e, t)
}

// pairsOf returns metadata in the form that commands have.
func pairsOf(metadata map[string]string) (pairs []*command.Pair) {
	for k, v := range metadata {
		pairs = append(pairs, &command.Pair{Key: k, Value: v})
	}
	slices.SortFunc(pairs, func(x, y *command.Pair) int { return cmp.Compare(x.Key, y.Key) })
	return pairs
}

// TermsOf returns terms in the form that commands have.
func TermsOf(t *api.Terms) *command.Terms {
	return &command.Terms{Mode: command.Mode(t.GetMode()), Permits: t.GetPermits(), LeastNanos: t.GetLeastNanos()}
}

// refuseAcquire refuses an acquire that the cluster never got.
func (s *session) refuseAcquire(q *api.Acquire, t *api.Trace, why api.Reason, detail string) {
	s.noteSequence(q.Seq)
	s.sendAnswer(&api.Answer{Seq: q.Seq, Reason: why, Detail: detail})
	s.host.cfg.Metrics.Acquired(measure.Refused)
	s.host.recordRefusal(contextOf(t), s.opener.peer, q.Lock, why, detail)
}

// valid refuses a command that the state machine would refuse, so that it is never sent.
// This is more than a shortcut: a link cannot carry every string, and a request for a TTL
// that is not allowed must not shorten V.
func (s *session) valid(c *command.Command) bool {
	complaint := command.Valid(c)
	if complaint == "" {
		return true
	}
	s.noteSequence(c.Seq)
	s.sendAnswer(&api.Answer{Seq: c.Seq, Reason: api.Reason_REASON_INVALID, Detail: complaint})
	return false
}

// cancel undoes an acquire, whatever has become of it, and is repeated until it is
// applied.
func (s *session) cancel(target uint64) {
	if target == 0 {
		return
	}
	if len(s.repeated) >= s.entriesMax() {
		s.sendAnswer(&api.Answer{Seq: target, Reason: api.Reason_REASON_LIMIT, Detail: fmt.Sprintf("this session has %d unanswered cancels, which is the limit: wait for their answers", s.entriesMax())})
		return
	}
	s.noteSequence(target)
	s.undo(target)
}

// undo has the cluster undo an acquire.
func (s *session) undo(target uint64) {
	s.meter.ended(s.entries[target], measure.Released, measure.Cancelled)
	s.forgetRequest(target)
	s.repeatUntilApplied(repeatedKey{kind: repeatCancel, seq: target}, &command.Command{
		Kind: &command.Command_Cancel{Cancel: &command.Cancel{Target: target}},
	})
}

func (s *session) release(q *api.Release, t *api.Trace) {
	c := &command.Command{Seq: q.Seq, Kind: &command.Command_Release{Release: &command.Release{
		Hold: q.Hold, Token: q.Token, Lost: q.Lost,
	}}}
	if q.Seq == 0 {
		s.releaseWithoutSequence(c, t)
		return
	}
	e := &entry{seq: q.Seq, cmd: c}
	if held := s.entries[q.Hold]; held != nil {
		e.lock = held.lock // for traces
	}
	s.addRequest(e, t)
}

// setTTL asks the cluster for another TTL. If the new TTL is smaller, it lowers V before
// it asks. If the new TTL is larger, it counts for beats that are sent after the answer.
func (s *session) setTTL(q *api.SetTTL, t *api.Trace, now time.Duration) {
	if q.Seq == 0 {
		s.sendAnswer(&api.Answer{Reason: api.Reason_REASON_INVALID, Detail: "a change of TTL needs a sequence from 1"})
		return
	}
	c := &command.Command{
		Session: s.id[:], Seq: q.Seq,
		Kind: &command.Command_SetTtl{SetTtl: &command.SetTTL{TtlNanos: q.TtlNanos}},
	}
	if !s.valid(c) {
		return
	}
	s.lowerV(bounded(q.TtlNanos), now)
	s.addRequest(&entry{seq: q.Seq, cmd: c}, t)
}

// forgetRequest drops a request that the application does not want any more. A change of
// TTL stays until it is answered: it may still be applied, and until that is known, V must
// not be computed from the old TTL.
func (s *session) forgetRequest(seq uint64) {
	if e := s.entries[seq]; e == nil || e.cmd.GetSetTtl() == nil {
		s.remove(seq, tracing.OutcomeCancelled, api.Reason_REASON_CANCELLED)
	}
}

// requestAnswered handles the result of a request that the application made.
func (s *session) requestAnswered(e *entry, r *command.Result, now time.Duration) {
	if len(r.Standings) == 1 && e.acquire && r.Code == command.Code_CODE_HELD {
		s.endAcquire(e, r.Standings[0], heldText(r))
		return
	}
	if len(r.Standings) == 1 && e.acquire {
		s.updateAcquire(e, r.Standings[0], now)
		return
	}
	out := &api.Answer{Seq: e.seq, Reason: reason.Of(r.Code), Detail: reason.Explain(r)}
	s.drop(e)
	e.ends(out.Reason)
	s.meter.reportedEnd(e, out.Reason)
	if c := e.cmd.GetRelease(); c != nil {
		if held := s.entries[c.Hold]; held != nil && held.isNamedBy(c.Token) {
			held.releasing = e.spans
			s.meter.ended(held, measure.Released, measure.Cancelled)
			s.logHold(held, e.spans, "released")
			s.remove(c.Hold, tracing.OutcomeGone, api.Reason_REASON_RELEASED)
		}
	}
	out.TtlNanos = r.TtlNanos
	switch {
	case e.cmd.GetSetTtl() == nil:
	case r.Code == command.Code_CODE_OK:
		s.noteTTLInForce(time.Duration(r.TtlNanos))
		if s.holds() {
			s.host.cfg.Metrics.Renewed(1)
		}
	case r.Code == command.Code_CODE_INVALID, r.Code == command.Code_CODE_LIMIT:
		s.restoreTTL(e)
	default:
		// It is not known whether the change was applied. Until an answer tells, the
		// smaller TTL counts.
		s.inForce = min(s.inForce, s.ttl)
		out.Unknown = true // so that the application goes on with the heartbeats of the smaller TTL
	}
	s.sendAnswer(out)
}

// updateAcquire stores what the cluster says about an acquire.
func (s *session) updateAcquire(e *entry, st *command.Standing, now time.Duration) {
	e.acquire = true
	if st.Lock != "" {
		e.lock = st.Lock
	}
	switch st.State {
	case command.Standing_STATE_WAITING:
		e.position = st.Position
		e.spans.Waiting(e.lock, st.Position)
		s.meter.queued(e)
		if !e.answered {
			e.answered = true
			s.sendAnswer(&api.Answer{Seq: e.seq, Reason: api.Reason_REASON_OK, Standing: standingOf(s, e, st)})
		}
	case command.Standing_STATE_HELD:
		news := st.Asked && (!e.asked || e.why != st.Reason || e.by != st.By)
		e.held = true
		e.note(st)
		e.claim.Held()
		e.spans.Granted(st.Token)
		if st.Revoked {
			s.revoke(e, now)
		}
		if news && e.reported && !e.lost {
			s.sendUpdate(standingOf(s, e, st))
		}
		s.reportHold(e, now)
	case command.Standing_STATE_GONE:
		s.endAcquire(e, st, "")
	}
}

// endAcquire ends an entry: it neither waits nor holds any more. detail is for the answer.
func (s *session) endAcquire(e *entry, st *command.Standing, detail string) {
	s.drop(e)
	as := standingOf(s, e, st)
	e.ends(as.Reason)
	s.meter.reportedEnd(e, as.Reason)
	if e.lost {
		return // the application was told already
	}
	if e.answered {
		s.sendUpdate(as)
		return
	}
	out := &api.Answer{Seq: e.seq, Reason: as.Reason, Detail: detail, Standing: as}
	if as.Reason == api.Reason_REASON_LIMIT {
		out.Detail = s.limitText()
	}
	s.sendAnswer(out)
}

// leaderQueueFull handles the outcome QUEUE_FULL: nothing has changed. What can wait is
// sent again at the next tick. But the application itself has to repeat a request that was
// sent only once.
func (s *session) leaderQueueFull(p pending) {
	e := s.entries[p.seq]
	if p.what != proposeRequest || e == nil || e.sent > 1 {
		// An earlier sending may have been applied. A reconcile finds out.
		s.retry = true
		return
	}
	s.meter.reportedEnd(e, api.Reason_REASON_QUEUE_FULL)
	s.remove(p.seq, tracing.OutcomeRefused, api.Reason_REASON_QUEUE_FULL)
	s.sendAnswer(&api.Answer{Seq: p.seq, Reason: api.Reason_REASON_QUEUE_FULL, Detail: "the leader's queue is full; ask again later"})
	s.restoreTTL(e)
}

// sendRequest sends an entry's command, if it has one and the session is attached.
func (s *session) sendRequest(e *entry) {
	if e.cmd == nil || e.recounts || s.host.up == nil || s.attaching != nil || s.attachment == 0 {
		return
	}
	e.sent++
	e.sentOn = s.host.up
	s.propose(e.cmd, pending{what: proposeRequest, seq: e.seq, trace: e.spans.Sent(s.host.up.Link)})
}

// heldText is the text for a try that was refused because the lock is taken.
func heldText(r *command.Result) string {
	if h := r.Holder; len(h.GetSession()) > 0 { // a lock that is only kept has no session
		text := fmt.Sprintf("lock is held by %q", h.Owner)
		if h.Agent != "" {
			text += fmt.Sprintf(" on %q", h.Agent)
		}
		return text
	}
	return r.Detail
}

// limitText is the text for an acquire that was refused because of a limit: that
// of the session, or that of the lock's queue.
func (s *session) limitText() string {
	claims := 0
	for _, e := range s.entries {
		if e.acquire && (e.held || e.answered) {
			claims++
		}
	}
	if claims != command.WaitsAndHoldsMaxFirst && claims < command.WaitsAndHoldsMax {
		return reason.QueueFull
	}
	return fmt.Sprintf("this session holds or waits for %d locks, which is the limit for one session: release some, or open another session", claims)
}
