package raftlock

import (
	"errors"
	"math"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// errNoToken breaks the stream: a real cluster never grants a lock without a token.
var errNoToken = errors.New("the agent reported a held lock without a fencing token")

// allStandings returns every lock status (Standing) in a response.
func allStandings(resp *raftlockv1.SessionResponse) []*raftlockv1.Standing {
	r := resp.GetReconciled()
	all := append([]*raftlockv1.Standing{resp.GetAnswer().GetStanding(), resp.GetUpdate().GetStanding(),
		resp.GetConverted().GetStanding()}, r.GetStandings()...)
	for _, a := range r.GetAnswers() {
		all = append(all, a.GetStanding())
	}
	return all
}

// handleAnswer handles the answer to one request. The same answer may come more than
// once.
func (s *Session) handleAnswer(a *raftlockv1.Answer, now time.Duration) {
	r := s.unanswered[a.GetSeq()]
	switch {
	case r == nil:
		s.lateAnswer(a, now)
	case r.acquire:
		s.acquireAnswered(r, a, now)
	case r.lock != nil:
		s.releaseAnswered(r, a)
	default:
		s.ttlAnswered(r, a)
	}
}

// lateAnswer handles a duplicate answer, or the answer to a cancelled acquire. The lock status in
// it is still applied.
func (s *Session) lateAnswer(a *raftlockv1.Answer, now time.Duration) {
	if g := s.giveBacks[a.GetSeq()]; g != nil && g.unanswered {
		g.unanswered = false
		s.acks.add(g.seq)
	}
	if a.GetStanding() != nil {
		s.updateLock(a.GetStanding(), now)
	}
}

func (s *Session) acquireAnswered(r *request, a *raftlockv1.Answer, now time.Duration) {
	st := a.GetStanding()
	hasStatus := st.GetSeq() == r.seq && st.GetState() != raftlockv1.Standing_STATE_UNSPECIFIED
	if hasStatus && a.GetReason() == raftlockv1.Reason_REASON_OK {
		r.lock.behind = a.GetDetail()
		s.updateLock(st, now)
		return
	}
	err := &Error{Reason: a.GetReason(), Detail: a.GetDetail(), Applied: AppliedNo, drained: isDrain(a.GetCause())}
	err.detailSaysAll = err.Reason == raftlockv1.Reason_REASON_HELD
	if a.GetUnknown() || hasStatus && endsHolds(a.GetReason()) {
		err.Applied = AppliedUnknown
	}
	s.answered(r, err)
	s.failAcquire(r.lock, err)
	refusal := a.GetReason() != raftlockv1.Reason_REASON_OK && a.GetReason() != raftlockv1.Reason_REASON_UNSPECIFIED
	if a.GetUnknown() || !refusal || hasStatus && st.GetState() != raftlockv1.Standing_STATE_GONE {
		s.startGiveBack(undo(r.lock))
	}
}

// endsHolds reports whether a lock can end for this reason after it was granted. If an acquire is
// answered with such a reason, the lock may have been held while the session was disconnected.
func endsHolds(r raftlockv1.Reason) bool {
	switch r {
	case raftlockv1.Reason_REASON_LOST, raftlockv1.Reason_REASON_REVOKED,
		raftlockv1.Reason_REASON_RELEASED, raftlockv1.Reason_REASON_CANCELLED:
		return true
	}
	return false
}

// releaseAnswered ends an Unlock. If the lock may still be held after this answer, the session
// keeps releasing it in the background until the cluster confirms.
func (s *Session) releaseAnswered(r *request, a *raftlockv1.Answer) {
	l := r.lock
	var err error
	switch a.GetReason() {
	case raftlockv1.Reason_REASON_OK, raftlockv1.Reason_REASON_RELEASED:
	case raftlockv1.Reason_REASON_NOT_HELD, raftlockv1.Reason_REASON_NOT_FOUND,
		raftlockv1.Reason_REASON_NOT_OWNER, raftlockv1.Reason_REASON_STALE_TOKEN,
		raftlockv1.Reason_REASON_LOST, raftlockv1.Reason_REASON_REVOKED,
		raftlockv1.Reason_REASON_EXPIRED, raftlockv1.Reason_REASON_CANCELLED:
		// The lock was no longer held. That is a success only if an earlier attempt of this request
		// released it.
		if l.gone != raftlockv1.Reason_REASON_RELEASED {
			err = lostError(l.gone, "before it was unlocked")
		}
	default:
		err = &Error{Reason: a.GetReason(), Detail: a.GetDetail(), Applied: AppliedUnknown}
		if l.gone == raftlockv1.Reason_REASON_UNSPECIFIED {
			s.startGiveBack(&giveBack{seq: l.seq, token: l.token})
		}
	}
	s.answered(r, err)
	s.endLock(l, err)
}

// updateLock applies the agent's status report for one acquire: waiting, held or gone. Reports may
// be duplicated.
func (s *Session) updateLock(st *raftlockv1.Standing, now time.Duration) {
	seq := st.GetSeq()
	if s.giveBacks[seq] != nil {
		// A release or cancel is already pending, so only the report that it has ended matters.
		if st.GetState() == raftlockv1.Standing_STATE_GONE {
			s.givenBack(seq)
		}
		return
	}
	l := s.locks[seq]
	if l == nil {
		s.giveBackStray(st)
		return
	}
	switch st.GetState() {
	case raftlockv1.Standing_STATE_WAITING:
		s.nowWaiting(l, st.GetPosition())
	case raftlockv1.Standing_STATE_HELD:
		s.nowHeld(l, st, now)
	case raftlockv1.Standing_STATE_GONE:
		s.nowGone(l, st)
	}
}

// giveBackStray releases a lock or a wait that the cluster reports and this session does not have.
// Close drops the locks before the cluster does. Cancelling those would end their minimum times.
func (s *Session) giveBackStray(st *raftlockv1.Standing) {
	alive := st.GetState() == raftlockv1.Standing_STATE_WAITING || st.GetState() == raftlockv1.Standing_STATE_HELD
	if alive && st.GetSeq() <= s.lastSeq && !s.closing {
		s.startGiveBack(&giveBack{seq: st.GetSeq()})
	}
}

func (s *Session) nowWaiting(l *Lock, position uint64) {
	if l.state != lockRequested {
		return
	}
	l.state, l.position = lockWaiting, max(position, 1)
	l.times.enterQueue(s)
	if r := s.unanswered[l.seq]; r != nil {
		s.answered(r, nil)
	}
}

// nowGone handles the report that a lock or a wait has ended in the cluster.
func (s *Session) nowGone(l *Lock, st *raftlockv1.Standing) {
	l.gone = st.GetReason()
	if l.gone == raftlockv1.Reason_REASON_UNSPECIFIED {
		l.gone = raftlockv1.Reason_REASON_LOST
	}
	switch l.state {
	case lockRequested, lockWaiting:
		err := refused(l.gone, "").maybeApplied() // the lock may have been granted in between
		if r := s.unanswered[l.seq]; r != nil {
			s.answered(r, err)
		}
		s.failAcquire(l, err)
	case lockHeld:
		err := lostError(l.gone, "")
		if l.isRevoked {
			err.cause = revokedCause(l.wanted, err.cause)
		}
		s.lose(l, err)
	}
}

// toDuration converts a clock reading or a duration. If the value is too large, the
// result is the largest time.Duration.
func toDuration(nanos uint64) time.Duration {
	return time.Duration(min(nanos, math.MaxInt64))
}
