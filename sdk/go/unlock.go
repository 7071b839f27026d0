package raftlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/traceparent"
)

// mayHaveCommitted ends the error of Unlock for a lost lock, which could be taken for a failure of the work.
const mayHaveCommitted = "The work ran to its end, so its writes may have been committed."

// Unlock releases the lock and returns when the cluster has applied that. As soon as
// Unlock is called, the handle is invalid. Check the error, because it is the last report of a loss:
//
//	defer func() { err = cmp.Or(err, lock.Unlock(ctx)) }()
//
// If ctx has already ended (because the request that it belonged to was cancelled, for
// example), Unlock still works, but waits for a few seconds at most. If ctx ends while
// Unlock waits, the SDK goes on releasing the lock, and the error says AppliedUnknown.
// Call Unlock again to wait longer: repeated calls return the result of the first
// release.
//
// If the agent is gone, Unlock returns when the lease has ended by this host's clock, so ctx needs no
// deadline. The error then matches both ErrLost and ErrExpired, and says AppliedUnknown.
//
// Other errors: ErrLost if the lock was lost before the release was answered, and ctx's. Neither means that
// the work's writes have failed.
func (l *Lock) Unlock(ctx context.Context) error {
	s := l.session
	if s.forked() {
		return ErrForked
	}
	span := l.startReleaseSpan(ctx)
	err := l.unlock(ctx, traceContext(span))
	endReleaseSpan(span, err)
	return err
}

// StartUnlock releases the lock like Unlock, but does not wait for the cluster. The handle is invalid
// at once, and others can get the lock a moment later. A loop that takes one lock after another is
// much faster with it, because each release can share a commit with the next acquire.
//
// StartUnlock reports no errors, and makes no span. Call Unlock after it if you want to wait, or to know
// whether the lock had been lost. Until the release is applied, the lock still counts for limits and
// quotas, and TryLock may find it held.
func (l *Lock) StartUnlock() {
	if !l.session.forked() {
		_, _, _ = l.startRelease(traceContext(traceparent.Span(l.ctx)))
	}
}

func (l *Lock) unlock(ctx context.Context, t *raftlockv1.Trace) error {
	s := l.session
	r, deadline, err := l.startRelease(t)
	if r == nil {
		return l.unlockError(err)
	}
	ctx, cancel := s.graceContext(ctx)
	defer cancel()
	err = s.await(ctx, r.done, deadline)
	switch {
	case err == nil:
		return l.unlockError(r.err)
	case errors.Is(err, errLeaseEnded):
		return l.unlockError(s.leaseEndedError())
	}
	return l.unlockError(s.cancelledError("", AppliedUnknown, err))
}

// leaseEndedError returns the error for a release that was not answered before the lease
// ended.
func (s *Session) leaseEndedError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	cause := s.withConnectionErrorLocked(ErrExpired)
	if s.reach == raftlockv1.Reason_REASON_NO_LEADER || s.reach == raftlockv1.Reason_REASON_NO_QUORUM {
		cause = fmt.Errorf("%w: %w", sentinel(s.reach), cause)
	}
	return &Error{Reason: raftlockv1.Reason_REASON_LOST, Detail: errLeaseEnded.Error(), Applied: AppliedUnknown, cause: cause}
}

func (l *Lock) unlockError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrLost), errors.Is(err, ErrSessionEnded):
		return fmt.Errorf("unlock %q: %w. %s", l.name, asLoss(err), mayHaveCommitted)
	}
	return fmt.Errorf("unlock %q: %w", l.name, err)
}

// startRelease starts the release, or finds the one already started, and returns its request and
// the lock's last deadline. If the lock is not held, it returns only the error. If another handle
// (LockAgain) still holds the lock, both r and err are nil.
func (l *Lock) startRelease(t *raftlockv1.Trace) (r *request, deadline time.Duration, err error) {
	s, h := l.session, l.hold()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loseExpired(s.cfg.clock())
	switch {
	case l.unlockedEarly:
		return nil, 0, nil
	case l.endedByClose() != nil:
		if h.state == lockHeld && !l.unlocked && l.leave() { // Close waits for this
			s.sendRelease(h, t)
		}
		return nil, 0, l.endedByClose()
	case h.release != nil:
		return h.release, h.deadline, nil
	case h.state != lockHeld:
		return nil, 0, h.err
	case !l.leave():
		return nil, 0, nil
	}
	s.sendRelease(h, t)
	return h.release, h.deadline, nil
}

// sendRelease queues the release of a grant whose last handle was unlocked.
func (s *Session) sendRelease(h *Lock, t *raftlockv1.Trace) {
	s.freezeDeadline(h)
	h.state = lockReleasing
	s.forgetHeld(h)
	h.release = s.newRequest(func(seq uint64) *message {
		return &message{Trace: t, Request: &raftlockv1.SessionRequest_Release{
			Release: &raftlockv1.Release{Seq: seq, Hold: h.seq, Token: h.token}}}
	})
	h.release.lock = h
}
