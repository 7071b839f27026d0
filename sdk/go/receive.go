package raftlock

import (
	"errors"
	"fmt"
	"math"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// receive handles one response. If it returns an error, the stream can no longer be used.
func (s *Session) receive(resp *raftlockv1.SessionResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.clock()
	if s.err != nil {
		return s.err
	}
	// Compare the clock with the old V before the response can move it: a hold whose V
	// has passed is lost, whatever the response says.
	s.loseExpired(now)
	for _, st := range allStandings(resp) {
		if st.GetState() == raftlockv1.Standing_STATE_HELD && st.GetToken() == 0 {
			return errNoToken
		}
	}
	switch r := resp.Response.(type) {
	case *raftlockv1.SessionResponse_Attached:
		return s.handleAttached(r.Attached, now)
	case *raftlockv1.SessionResponse_Answer:
		s.handleAnswer(r.Answer, now)
	case *raftlockv1.SessionResponse_Update:
		s.updateLock(r.Update.GetStanding(), now)
	case *raftlockv1.SessionResponse_Lease:
		s.renew(r.Lease, now)
	case *raftlockv1.SessionResponse_Reconciled:
		s.handleReconciled(r.Reconciled, now)
	case *raftlockv1.SessionResponse_Converted:
		s.converted(r.Converted, now)
	case *raftlockv1.SessionResponse_Reach:
		s.reach = r.Reach.GetReason()
	case *raftlockv1.SessionResponse_Ended:
		s.finishLocked(endReasonError(r.Ended.GetReason()))
		return s.err
	}
	return nil
}

// errNoToken breaks the stream: a real cluster never grants a lock without a token.
var errNoToken = errors.New("the agent reported a held lock without a fencing token")

// allStandings returns every standing in a response, wherever it is.
func allStandings(resp *raftlockv1.SessionResponse) []*raftlockv1.Standing {
	r := resp.GetReconciled()
	all := append([]*raftlockv1.Standing{resp.GetAnswer().GetStanding(), resp.GetUpdate().GetStanding(),
		resp.GetConverted().GetStanding()}, r.GetStandings()...)
	for _, a := range r.GetAnswers() {
		all = append(all, a.GetStanding())
	}
	return all
}

// handleAttached handles the answer to Open or Resume. The deadline in it moves the
// session's V, but not that of any hold. A hold may have been revoked in the meantime,
// and only Reconciled tells.
func (s *Session) handleAttached(a *raftlockv1.Attached, now time.Duration) error {
	if s.phase != phaseAttaching || a.GetSeq() != s.attachSeq {
		return nil
	}
	if a.GetReason() != raftlockv1.Reason_REASON_OK {
		return s.notAttached(a)
	}
	s.acks.add(s.attachSeq)
	s.attempt, s.downErr = 0, nil
	opening, first := !s.resume, !s.attachedOnce
	s.resume, s.attachedOnce = true, true
	s.streamBound = a.GetStreamBound()
	s.oldAgent = !a.GetLongLists() // every release that knows other locks has long lists too
	s.ttls.confirm(toDuration(a.GetTtlNanos()))
	if clock := toDuration(a.GetClockNanos()); clock < s.attachTime || clock > now {
		err := fmt.Errorf("%w: asked at %v, answered at %v by the agent's, %v by ours", ErrClock, s.attachTime, clock, now)
		if !first {
			s.finishLocked(err)
			return err
		}
		s.refusal = err
	}
	s.deadline = max(s.deadline, s.believed(a.GetDeadlineNanos()))
	if first {
		close(s.opened)
	}
	if opening {
		s.sendAll()
		return nil
	}
	s.phase = phaseReconciling
	s.queue = s.reconcile(a.GetLongLists())
	signal(s.wakeSender)
	return nil
}

// notAttached handles a refusal. If the reason may go away with time, the session tries
// again on a new stream. Any other reason ends the session.
func (s *Session) notAttached(a *raftlockv1.Attached) error {
	err := refused(a.GetReason(), a.GetDetail())
	switch a.GetReason() {
	case raftlockv1.Reason_REASON_EXISTS, raftlockv1.Reason_REASON_SUPERSEDED, raftlockv1.Reason_REASON_USED_UP:
		if !s.resume {
			// The session is ours, but it belongs to a stream or an agent that is gone.
			// So resume it.
			s.resume = true
			return err
		}
	case raftlockv1.Reason_REASON_NO_LEADER, raftlockv1.Reason_REASON_NO_QUORUM,
		raftlockv1.Reason_REASON_QUEUE_FULL, raftlockv1.Reason_REASON_RATE_LIMITED,
		raftlockv1.Reason_REASON_UNSPECIFIED:
		return err
	}
	s.finishLocked(err)
	return err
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

// lateAnswer handles an answer for which no request waits. Either its acquire was
// cancelled, or the answer is a repetition. The standing in it is still the latest news.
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
	told := st.GetSeq() == r.seq && st.GetState() != raftlockv1.Standing_STATE_UNSPECIFIED
	if told && a.GetReason() == raftlockv1.Reason_REASON_OK {
		s.updateLock(st, now)
		return
	}
	err := &Error{Reason: a.GetReason(), Detail: a.GetDetail(), Applied: AppliedNo}
	if a.GetUnknown() || told && endsHolds(a.GetReason()) {
		err.Applied = AppliedUnknown
	}
	s.answered(r, err)
	s.failAcquire(r.lock, err)
	refusal := a.GetReason() != raftlockv1.Reason_REASON_OK && a.GetReason() != raftlockv1.Reason_REASON_UNSPECIFIED
	if a.GetUnknown() || !refusal || told && st.GetState() != raftlockv1.Standing_STATE_GONE {
		s.startGiveBack(undo(r.lock))
	}
}

// endsHolds reports whether a lock can end for this reason after it was granted. If an acquire is
// answered with such a reason, the lock may have been held while no answer came through.
func endsHolds(r raftlockv1.Reason) bool {
	switch r {
	case raftlockv1.Reason_REASON_LOST, raftlockv1.Reason_REASON_REVOKED,
		raftlockv1.Reason_REASON_RELEASED, raftlockv1.Reason_REASON_CANCELLED:
		return true
	}
	return false
}

// releaseAnswered ends an Unlock. If the answer leaves open whether the lock is still
// held, the lock is also given back, which is repeated until that is known.
func (s *Session) releaseAnswered(r *request, a *raftlockv1.Answer) {
	l := r.lock
	var err error
	switch a.GetReason() {
	case raftlockv1.Reason_REASON_OK, raftlockv1.Reason_REASON_RELEASED:
	case raftlockv1.Reason_REASON_NOT_HELD, raftlockv1.Reason_REASON_NOT_FOUND,
		raftlockv1.Reason_REASON_NOT_OWNER, raftlockv1.Reason_REASON_STALE_TOKEN,
		raftlockv1.Reason_REASON_LOST, raftlockv1.Reason_REASON_REVOKED,
		raftlockv1.Reason_REASON_EXPIRED, raftlockv1.Reason_REASON_CANCELLED:
		// The hold had already gone. If the reason was a release, an earlier copy of this
		// request did it, and that is a success.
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

// updateLock handles what the agent reports about one acquire. The same report may come
// twice.
func (s *Session) updateLock(st *raftlockv1.Standing, now time.Duration) {
	seq := st.GetSeq()
	if s.giveBacks[seq] != nil {
		// If it is still held or waiting, it is already being given back.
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
		s.nowWaiting(l)
	case raftlockv1.Standing_STATE_HELD:
		s.nowHeld(l, st, now)
	case raftlockv1.Standing_STATE_GONE:
		s.nowGone(l, st)
	}
}

// giveBackStray handles a standing for which there is no lock in this process. If the
// cluster has it as waiting or held, it is given back.
func (s *Session) giveBackStray(st *raftlockv1.Standing) {
	alive := st.GetState() == raftlockv1.Standing_STATE_WAITING || st.GetState() == raftlockv1.Standing_STATE_HELD
	if alive && st.GetSeq() <= s.lastSeq {
		s.startGiveBack(&giveBack{seq: st.GetSeq()})
	}
}

func (s *Session) nowWaiting(l *Lock) {
	if l.state != lockAsked {
		return
	}
	l.state = lockWaiting
	if r := s.unanswered[l.seq]; r != nil {
		s.answered(r, nil)
	}
}

// nowHeld handles a grant, or news of a hold. A grant sets the hold's deadline. Later
// news can only move it forward or, if the hold is revoked, only back.
func (s *Session) nowHeld(l *Lock, st *raftlockv1.Standing, now time.Duration) {
	told := s.believed(st.GetDeadlineNanos())
	switch l.state {
	case lockAsked, lockWaiting:
		s.granted(l, st.GetToken(), told, now)
	case lockHeld:
		if st.GetToken() != l.token && l.convert == nil {
			s.lose(l, lostError(raftlockv1.Reason_REASON_STALE_TOKEN, "the agent names another token"))
			s.startGiveBack(&giveBack{seq: l.seq})
			return
		}
		s.fixDeadline(l)
		if !st.GetRevoked() && !l.isRevoked {
			l.deadline = max(l.deadline, told)
		}
	}
	l.stream = s.stream
	l.note(st)
	if st.GetRevoked() && l.state == lockHeld {
		if told != 0 {
			l.deadline = min(l.deadline, told)
		}
		l.markRevoked()
		s.noteDeadline(l.deadline, now)
	}
}

func (s *Session) granted(l *Lock, token uint64, deadline, now time.Duration) {
	if r := s.unanswered[l.seq]; r != nil {
		s.answered(r, nil)
	}
	l.state, l.token, l.deadline, l.granted = lockHeld, token, deadline, now
	// If the grant arrives after its V, loseExpired marks it as lost and gives it back
	// like any other hold. The caller of Lock never had it.
	s.noteDeadline(s.deadlineOf(l), now)
	s.loseExpired(now)
	if l.state == lockHeld {
		close(l.decided)
	}
}

// nowGone handles the news that the cluster no longer has anything under this sequence.
func (s *Session) nowGone(l *Lock, st *raftlockv1.Standing) {
	l.gone = st.GetReason()
	if l.gone == raftlockv1.Reason_REASON_UNSPECIFIED {
		l.gone = raftlockv1.Reason_REASON_LOST
	}
	switch l.state {
	case lockAsked, lockWaiting:
		err := refused(l.gone, "").maybeApplied() // it may have been granted before it went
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

// renew moves the V of the session and of its holds; see leaseOf.
func (s *Session) renew(lease *raftlockv1.Lease, now time.Duration) {
	if toDuration(lease.GetClockNanos()) > now {
		return // the agent reads another clock, so its deadline means nothing here
	}
	told := s.believed(lease.GetDeadlineNanos())
	s.deadline = max(s.deadline, told)
	s.renewed = max(s.renewed, told)
}

// handleReconciled handles the answer to Reconcile: what the cluster has of the things
// that we named. If the answer does not mention one of them, the cluster does not have
// it. A long answer comes in several messages.
func (s *Session) handleReconciled(r *raftlockv1.Reconciled, now time.Duration) {
	if s.phase != phaseReconciling {
		return
	}
	for _, st := range r.GetStandings() {
		s.named[st.GetSeq()] = true
		s.updateLock(st, now)
	}
	for _, a := range r.GetAnswers() {
		s.handleAnswer(a, now)
	}
	if r.GetMore() {
		return
	}
	for seq, mentioned := range s.named {
		if l := s.locks[seq]; l != nil && !mentioned {
			s.missing(l)
		}
	}
	for seq, g := range s.giveBacks {
		// If a lost hold was not named, the reconcile has released it. A cancel must
		// stay, because its acquire may still be on its way to the cluster.
		if _, named := s.named[seq]; g.token != 0 && !named {
			s.givenBack(seq)
		}
	}
	s.named = nil
	s.sendAll()
}

// missing handles a hold or a wait that we named and the cluster did not mention.
func (s *Session) missing(l *Lock) {
	switch l.state {
	case lockWaiting:
		s.failAcquire(l, refused(raftlockv1.Reason_REASON_NOT_WAITING, "the cluster does not know the wait"))
		s.startGiveBack(undo(l))
	case lockHeld:
		s.loseAndGiveBack(l, lostError(raftlockv1.Reason_REASON_NOT_HELD, "the cluster does not know the hold"))
	}
}

// toDuration converts a clock reading or a duration. If the value is too large, the
// result is the largest time.Duration.
func toDuration(nanos uint64) time.Duration {
	return time.Duration(min(nanos, math.MaxInt64))
}
