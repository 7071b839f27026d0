package session

// What only a tenant's sidecar needs: it learns its name from the leader, which may refuse the
// sidecar, or single commands.

import (
	"time"

	"github.com/raftlock/raftlock/agent/local/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// SetAgent replaces Config.Agent. Call it before the first link, and before anybody else calls
// IdentityInLog.
func (h *Host) SetAgent(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cfg.Agent = name
	for _, s := range h.sessions {
		if c := s.attachment.request.GetOpen(); c != nil {
			c.Agent, c.Identity = h.agent(), h.IdentityInLog(s.opener.peer.Identity())
		} else if c := s.attachment.request.GetResume(); c != nil {
			c.Agent = h.agent()
		}
	}
}

// ShortestTTL returns the shortest TTL of all sessions, and at most 10 s.
func (h *Host) ShortestTTL() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shortestTTL()
}

// SetRefusal is like SetReach, but also takes the reasons for which the cluster refuses this
// sidecar. Opens and acquires are then refused with that reason and detail. Sessions that exist
// keep their locks until their deadlines, because the refusal may end.
func (h *Host) SetRefusal(why api.Reason, detail string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setReach(why)
	h.refused = nil
	if why == api.Reason_REASON_NO_LEADER || why == api.Reason_REASON_NO_QUORUM {
		return
	}
	h.refused = &refusal{why: why, detail: detail}
	now := h.readClock()
	for _, s := range h.sessions {
		if s.attachment.opening() {
			s.attachRefused(&api.Attached{Seq: s.attachment.request.Seq, Reason: why, Detail: detail, ClockNanos: uint64(now)})
		}
	}
}

// Refusal returns why the cluster refuses this sidecar, or OK.
func (h *Host) Refusal() (why api.Reason, detail string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refused == nil {
		return api.Reason_REASON_OK, ""
	}
	return h.refused.why, h.refused.detail
}

// whyNot returns why a new acquire of this lock is refused at once, or nil.
func (h *Host) whyNot(lock string) *refusal {
	if h.cfg.CheckName != nil {
		if complaint := h.cfg.CheckName(lock); complaint != "" {
			return &refusal{why: api.Reason_REASON_INVALID, detail: complaint}
		}
	}
	return h.refused
}

// retriesRefused handles a command that the leader refused without logging it. It returns true if
// the command is retried at the next tick, and false if the answer is handled like any other. Such a
// refusal never ends a session or a hold.
func (s *session) retriesRefused(p pending, r *command.Result) bool {
	if !translate.Unlogged(r) {
		return false
	}
	passes, retries := r.Code == command.Code_CODE_RATE_LIMITED, true
	switch e := p.request(); {
	case p.what == proposeAttach:
		retries = !s.attachment.opening()
	case p.what == proposeRepeated && (r.Code == command.Code_CODE_LIMIT || p.repeated.kind == repeatConvert || p.repeated.kind == repeatJoin):
		retries = passes // repeatedAnswered knows which commands wait for a limit
	case e != nil && e.cmd.GetRelease() == nil:
		// An earlier attempt may have been applied. The reconcile finds that out, or undoes it.
		if e.delivery.Repeated() {
			s.resync.schedule()
		}
		retries = passes && e.delivery.Repeated()
	}
	if retries {
		s.resync.schedule()
	}
	return retries
}
