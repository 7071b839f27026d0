package session

// This file has everything that moves the holder deadline: the time until which an application may
// rely on the holds of its session (design section 5).
//
//   - extendDeadline moves it forward, after the answer to a heartbeat (renew), to an open, or to
//     the reconcile that follows a resume.
//   - lowerDeadline moves it back, before a smaller TTL is requested.
//   - revoke freezes it for a single hold.
//   - checkDeadlines finds the holds whose deadline has passed. They are lost for good.

import (
	"maps"
	"math"
	"slices"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/lease"
	"github.com/raftlock/raftlock/telemetry/measure"
)

// checkDeadlines marks every reported hold whose deadline has passed as lost. It runs before any
// deadline is moved, on every Tick and on every request. Code that shortens a deadline or adds a
// hold must also lower s.soonest.
func (s *session) checkDeadlines(now time.Duration) {
	if now < s.soonest {
		return
	}
	if now < s.deadline && len(s.revoked) == 0 {
		s.soonest = s.deadline
		return
	}
	s.soonest = math.MaxInt64
	lost := 0
	for _, e := range s.entries {
		if !e.reported || e.lost {
			continue
		}
		v := s.holdDeadline(e)
		if now >= v {
			s.loseHold(e)
			lost++
			continue
		}
		s.soonest = min(s.soonest, v)
	}
	if lost > 0 {
		s.logLost(lost)
	}
}

// holdDeadline returns the holder deadline of one of the session's holds.
func (s *session) holdDeadline(e *entry) time.Duration {
	v := s.deadline
	if e.revoked {
		v = min(v, e.frozenDeadline)
	}
	if e.listed {
		v = max(v, s.earlierDeadline) // the application may still rely on the deadline from before the restart
	}
	return v
}

// loseHold tells the application that a hold is lost, and releases it in the cluster. Acquiring the
// lock again creates a new hold.
func (s *session) loseHold(e *entry) {
	e.lost = true
	s.meter.ended(e, measure.Lost, measure.Failed)
	s.sendUpdate(&api.Standing{Seq: e.seq, State: api.Standing_STATE_GONE, Lock: e.lock, Token: e.token, Reason: api.Reason_REASON_LOST})
	s.repeatUntilApplied(repeatedKey{kind: repeatRelease, seq: e.seq, token: e.token}, &command.Command{
		Kind: &command.Command_Release{Release: &command.Release{Hold: e.seq, Token: e.token, Lost: true}},
	})
}

// renew moves the holder deadline after an answer to a heartbeat that covered s, and reports
// whether this renewed a hold.
func (s *session) renew(b beat, now time.Duration) bool {
	was := s.deadline
	if s.nextTTL != 0 && b.number > s.nextTTLAfter {
		s.useTTL(s.nextTTL)
		s.nextTTL = 0
	}
	s.extendDeadline(lease.HolderDeadline(b.sent, s.ttl), now)
	return s.deadline > was && s.holds()
}

// extendDeadline is the only function that moves the holder deadline forward.
func (s *session) extendDeadline(v, now time.Duration) {
	s.checkDeadlines(now)
	if v <= s.deadline {
		return
	}
	s.deadline = v
	if s.stream != nil && s.attaching == nil {
		s.stream.send(&api.SessionResponse{Response: &api.SessionResponse_Lease{Lease: &api.Lease{
			DeadlineNanos: uint64(v), ClockNanos: uint64(now),
		}}})
	}
	for _, seq := range slices.Sorted(maps.Keys(s.unreported)) {
		s.reportHold(s.unreported[seq], now)
	}
}

// lowerDeadline shortens the holder deadline before a smaller TTL is requested from the cluster.
func (s *session) lowerDeadline(ttl, now time.Duration) {
	s.checkDeadlines(now)
	if s.nextTTL > ttl {
		s.nextTTL = 0 // drop the pending increase; this request's answer sets the TTL
	}
	if ttl >= s.ttl {
		return
	}
	v := lease.HolderDeadline(now, ttl)
	s.deadline, s.attachDeadline = min(s.deadline, v), min(s.attachDeadline, v)
	s.soonest = min(s.soonest, v)
	s.useTTL(ttl)
	for _, e := range s.entries {
		e.frozenDeadline = min(e.frozenDeadline, v) // a new leader computes the end of a revoked hold from the new TTL
	}
	s.host.cfg.Wake() // heartbeats are due sooner
}

// revoke freezes the holder deadline of a hold. From now on, heartbeats renew the session but not
// this hold.
func (s *session) revoke(e *entry, now time.Duration) {
	if e.revoked {
		return
	}
	s.checkDeadlines(now)
	e.revoked, e.frozenDeadline = true, s.deadline
	s.revoked[e.seq] = struct{}{}
	s.logRevoked(e)
	if e.reported && !e.lost {
		s.sendUpdate(statusOf(s, e, &command.Standing{State: command.Standing_STATE_HELD, Token: e.token}))
	}
}

// noteTTLInForce stores the TTL from a cluster answer. Every answer, even a replayed one, has the
// current TTL, and answers arrive in log order, so the latest answer is right.
func (s *session) noteTTLInForce(ttl time.Duration) {
	if ttl != 0 {
		s.inForce = ttl
	}
	switch {
	case ttl == 0 || s.ttlChanging():
	case ttl <= s.ttl || s.ttl == 0:
		s.nextTTL = 0
		s.useTTL(ttl)
	default:
		s.nextTTL, s.nextTTLAfter = ttl, s.host.beatNo
	}
}

// useTTL sets the TTL from which the holder deadline is computed. It notifies the session's other
// processes, because their heartbeat interval depends on the TTL.
func (s *session) useTTL(ttl time.Duration) {
	if s.ttl == ttl {
		return
	}
	s.ttl = ttl
	for _, p := range s.processes() {
		if p.answered {
			p.answered = false
			s.tellJoined(p)
		}
	}
}

// restoreTTL goes back to the cluster's TTL after a TTL change was refused.
func (s *session) restoreTTL(e *entry) {
	if e.cmd.GetSetTtl() != nil {
		s.noteTTLInForce(s.inForce)
	}
}

// ttlChanging reports whether a change of TTL is not answered yet.
func (s *session) ttlChanging() bool {
	for _, e := range s.entries {
		if e.cmd.GetSetTtl() != nil {
			return true
		}
	}
	return false
}
