package session

import (
	"context"

	"github.com/raftlock/raftlock/agent/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/telemetry/measure"
	"github.com/raftlock/raftlock/telemetry/tracing"
)

// Policy says what processes may do. It is asked when an open or an acquire begins, and not
// about one that is repeated. Its methods must not block or call the Host.
type Policy interface {
	// MayNotTake returns why a process may not take a lock, or "" if it may.
	MayNotTake(p Peer, lock string) string
	// Open asks whether a process may open a session, if its user has some already.
	Open(p Peer, sessions int) policy.Over
	// Take counts a lock that a process asks for. mayWait is false if the request is answered
	// at once.
	Take(p Peer, lock string, mayWait bool) (*policy.Claim, policy.Over)
	// Recount is called when a quota has refused a lock. Locks without a session can have ended without this
	// agent being told. If the user has any that count, Recount returns a function that asks the cluster
	// about them, and then does what Take does. It blocks until it has an answer or ctx ends. Nil: there are
	// none.
	Recount(p Peer, lock string, mayWait bool) func(ctx context.Context) (*policy.Claim, policy.Over)
	// Retake counts a lock that an older start of this agent has allowed.
	Retake(p Peer, lock string) *policy.Claim
}

// claim asks the policy whether the process may take a lock, and counts the lock. A repetition
// is always allowed, because the policy can change while an acquire waits. But a list of the
// application is no proof that it ever asked: with a made-up list, it could take any lock.
func (s *session) claim(q *api.Acquire) (c *policy.Claim, why api.Reason, detail string) {
	e, p := s.entries[q.Seq], s.host.cfg.Policy
	if p == nil || e != nil && e.cmd != nil {
		return nil, api.Reason_REASON_OK, ""
	}
	if detail := p.MayNotTake(s.stream.peer, q.Lock); detail != "" {
		return nil, api.Reason_REASON_DENIED, detail
	}
	c, over := p.Take(s.stream.peer, q.Lock, !q.Try)
	why, detail = refusalOf(over)
	return c, why, detail
}

// recount looks again whether a quota refuses an acquire, in the background. It returns false if that is
// certain. The application can cancel the acquire, or repeat it over a new stream, as if it had been sent.
func (s *session) recount(e *entry, q *api.Acquire, t *api.Trace) bool {
	if s.entries[e.seq] != nil || len(s.entries) >= s.entriesMax() {
		return false
	}
	peer := s.stream.peer
	take := s.host.cfg.Policy.Recount(peer, q.Lock, !q.Try)
	if take == nil {
		return false
	}
	e.awaitsRecount = true
	s.addRequest(e, t)
	s.host.waiting.Go(func() {
		ctx, cancel := context.WithCancel(context.Background()) // ends with the session here
		defer cancel()
		s.host.waiting.Go(func() {
			select {
			case <-ctx.Done():
			case <-s.gone:
			case <-s.host.gone:
			}
			cancel()
		})
		claim, over := take(ctx)
		s.host.mu.Lock()
		defer s.host.mu.Unlock()
		s.host.readClock()
		if s.host.closed || s.host.sessions[s.id] != s || s.entries[e.seq] != e {
			claim.End()
			return
		}
		e.claim, e.awaitsRecount = claim, false
		if why, detail := refusalOf(over); why != api.Reason_REASON_OK {
			s.host.recordRefusal(e.spans.Context(), peer, e.lock, why, detail)
			s.meter.answered(e, why)
			s.meter.finished(e, measure.Refused)
			s.remove(e.seq, tracing.OutcomeRefused, why)
			s.sendAnswer(&api.Answer{Seq: e.seq, Reason: why, Detail: detail})
			return
		}
		s.sendRequest(e)
	})
	return true
}

// PolicyChanged ends the waits of processes that may not take the lock any more. What they
// hold stays held.
func (h *Host) PolicyChanged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.sessions {
		s.endDeniedWaits()
	}
}

// endDeniedWaits cancels the waits that the policy does not allow. The lock may be granted at
// the same time; then the cancel gives it back, and the application is never told.
func (s *session) endDeniedWaits() {
	if s.host.cfg.Policy == nil {
		return
	}
	peer := s.opener.peer
	if s.stream != nil {
		peer = s.stream.peer
	}
	for _, seq := range s.sequences() {
		e := s.entries[seq]
		if !e.acquire || e.reported || e.lost || len(s.repeated) >= s.entriesMax() {
			continue
		}
		if why := s.host.cfg.Policy.MayNotTake(peer, e.lock); why != "" {
			s.denied[seq] = why
			s.undo(seq)
			s.host.recordRefusal(e.spans.Context(), peer, e.lock, api.Reason_REASON_DENIED, why)
		}
	}
}

// cancelled returns the answer to a cancel that was applied. If the application did not ask
// for the cancel, the answer says why its wait is over.
func (s *session) cancelled(seq uint64) *api.Answer {
	why, denied := s.denied[seq]
	delete(s.denied, seq)
	out := &api.Answer{Seq: seq, Reason: api.Reason_REASON_CANCELLED, Detail: why}
	if denied {
		out.Reason = api.Reason_REASON_DENIED
	}
	out.Standing = &api.Standing{Seq: seq, State: api.Standing_STATE_GONE, Reason: out.Reason}
	return out
}

// mayNotOpen returns why a process may not open another session, if a quota is used up.
func (h *Host) mayNotOpen(p Peer) (why api.Reason, detail string) {
	if h.cfg.Policy == nil {
		return api.Reason_REASON_OK, ""
	}
	return refusalOf(h.cfg.Policy.Open(p, h.identities[p.Identity()]))
}

// refusalOf returns the reason for which a quota refuses something; OK: none does.
func refusalOf(o policy.Over) (why api.Reason, detail string) {
	switch {
	case o.Text == "":
		return api.Reason_REASON_OK, ""
	case o.Later > 0:
		return api.Reason_REASON_RATE_LIMITED, o.Text
	}
	return api.Reason_REASON_LIMIT, o.Text
}
