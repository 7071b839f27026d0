package session

// A session is the leaseListener of its holderLease.

import (
	"maps"
	"slices"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// holdsLost tells the application that holds are lost, and releases them in the cluster. Acquiring
// a lock again creates a new hold.
func (s *session) holdsLost(lost []*entry) {
	expired := 0
	for _, e := range lost {
		s.count(e)
		givenBack := !e.revoked && !s.endingOf(e, onDeadline).isLoss() // in time, but not applied yet
		if !e.revoked && !givenBack {
			expired++
		}
		s.observe.expired(e)
		s.sendUpdate(&api.Standing{Seq: e.seq, State: api.Standing_STATE_GONE, Lock: e.lock, Token: e.token, Reason: api.Reason_REASON_LOST})
		s.repeatUntilApplied(repeatedKey{kind: repeatRelease, seq: e.seq, token: e.token}, &command.Command{
			Kind: &command.Command_Release{Release: &command.Release{Hold: e.seq, Token: e.token, Lost: !givenBack}},
		})
	}
	if expired > 0 {
		s.observe.notRenewed(expired)
	}
}

// deadlineExtended sends the new deadline, and the grants that were waiting for it.
func (s *session) deadlineExtended(now time.Duration) {
	if s.stream != nil && !s.attachment.pending() {
		s.stream.send(&api.SessionResponse{Response: &api.SessionResponse_Lease{Lease: &api.Lease{
			DeadlineNanos: uint64(s.lease.deadline), ClockNanos: uint64(now),
		}}})
	}
	for _, seq := range slices.Sorted(maps.Keys(s.unreported)) {
		s.reportHold(s.unreported[seq], now)
	}
}

// ttlChanged tells the session's other processes, because their heartbeat interval depends on the
// TTL.
func (s *session) ttlChanged() {
	for _, p := range s.processes() {
		if p.answered {
			p.answered = false
			s.tellJoined(p)
		}
	}
}
