package session

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Policy enforces access rules and quotas. It is consulted for each new open or acquire, but not
// for retries. Its methods must not block or call the Host.
type Policy interface {
	// MayNotTake returns the reason why a process may not take a lock, or "" if it may.
	// It logs a denial, so call it only for a request that is then refused.
	MayNotTake(p Peer, lock string) string
	// Open checks the user's quota for one more session. sessions is the user's current count.
	Open(p Peer, sessions int) policy.Over
	// Take charges a requested lock to the user's quota.
	Take(p Peer, ask policy.Ask) (*policy.Claim, policy.Over)
	// Recount is called when a quota has refused a lock. Plain and kept locks can end without
	// this agent being told, so Recount returns a function that asks the cluster about them and
	// then retries Take. That function blocks until it has an answer or ctx ends. Recount returns
	// nil if the user has no such locks.
	Recount(p Peer, ask policy.Ask) func(ctx context.Context) (*policy.Claim, policy.Over)
	// SetMinimum charges a hold's new minimum time to the user's quota.
	SetMinimum(p Peer, m policy.Minimum, length time.Duration) policy.Over
	// Retake charges the quota for a lock requested before this agent restarted.
	Retake(p Peer, lock string) *policy.Claim
}

// claim checks the policy and charges the lock to the quota. A retry of a request that this agent
// has already allowed is not checked again. An entry that is known only from the application's
// reconcile list is checked, because a forged list must not bypass the policy.
func (s *session) claim(seq uint64, ask policy.Ask) (c *policy.Claim, why api.Reason, detail string) {
	e, p := s.entries[seq], s.host.cfg.Policy
	if p == nil || e != nil && e.cmd != nil {
		return nil, api.Reason_REASON_OK, ""
	}
	if detail := p.MayNotTake(s.stream.peer, ask.Lock); detail != "" {
		return nil, api.Reason_REASON_DENIED, detail
	}
	c, over := p.Take(s.stream.peer, ask)
	why, detail = refusalOf(over)
	return c, why, detail
}

// recount re-checks the quota for an acquire in the background. It returns false if a recount
// cannot change the refusal. Meanwhile the application can cancel or repeat the acquire as usual.
func (s *session) recount(e *entry, ask policy.Ask, t *api.Trace) bool {
	if s.entries[e.seq] != nil || len(s.entries) >= s.entriesMax() {
		return false
	}
	peer := s.stream.peer
	take := s.host.cfg.Policy.Recount(peer, ask)
	if take == nil {
		return false
	}
	e.awaitsRecount = true
	s.addRequest(e, t)
	s.host.waiting.Go(func() {
		ctx, cancel := context.WithCancel(context.Background()) // cancelled when the session or the Host ends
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
			s.observe.overQuota(e, peer, why, detail)
			s.drop(e)
			s.sendAnswer(measure.SessionAcquire, &api.Answer{Seq: e.seq, Reason: why, Detail: detail})
			return
		}
		s.sendRequest(e)
	})
	return true
}

// claimMinimum charges the quota if c changes the minimum time of a hold.
func (s *session) claimMinimum(e *entry, c *command.Command) (why api.Reason, detail string) {
	p, change := s.host.cfg.Policy, c.GetSetMinimum()
	if p == nil || change == nil {
		return api.Reason_REASON_OK, ""
	}
	why, detail = refusalOf(p.SetMinimum(s.opener.peer, policy.Minimum{Lock: e.lock, Token: e.token}, time.Duration(change.LeastNanos)))
	if why != api.Reason_REASON_OK {
		s.observe.denied(e, s.opener.peer, why, detail)
	}
	return why, detail
}

// PolicyChanged cancels the waits that the new policy denies. Locks that are already held are not
// affected.
func (h *Host) PolicyChanged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.readClock()
	for _, s := range h.sessions {
		s.endDeniedWaits()
	}
}

// endDeniedWaits cancels the waits that the policy does not allow. If a grant races with the
// cancel, the cancel releases the lock, and the application never sees the grant.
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
		if !e.acquire || e.reported() || e.lost || len(s.repeated) >= s.entriesMax() {
			continue
		}
		if why := s.host.cfg.Policy.MayNotTake(peer, e.lock); why != "" {
			s.denied[seq] = why
			s.undo(seq)
			s.observe.denied(e, peer, api.Reason_REASON_DENIED, why)
		}
	}
}

// cancelled returns the answer to a cancel that was applied. If the policy caused the cancel, the
// answer is DENIED with the policy's reason.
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

// refusalOf converts the result of a quota check to an API reason, which is OK if no quota is
// exceeded.
func refusalOf(o policy.Over) (why api.Reason, detail string) {
	switch {
	case o.Text == "":
		return api.Reason_REASON_OK, ""
	case o.Later > 0:
		return api.Reason_REASON_RATE_LIMITED, o.Text
	}
	return api.Reason_REASON_LIMIT, o.Text
}
