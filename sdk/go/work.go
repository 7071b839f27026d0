package raftlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

func init() {
	managed.GroupOf = func(clientOrSession any) *managed.Group {
		if c, ok := clientOrSession.(*Client); ok {
			return &c.work
		}
		return &clientOrSession.(*Session).work
	}
	managed.KeeperOf = func(l managed.Lock) managed.Lock { return l.(*Lock).newKeeper() }
	managed.ContextOf = func(ctx context.Context, l managed.Lock) (context.Context, context.CancelCauseFunc) {
		return l.(*Lock).workContext(ctx)
	}
	managed.CloseNow = func(client any) error { return client.(*Client).closeNow() }
}

// workContext returns a child of ctx that also ends with this handle, and carries it for LockAgain. Unlike that
// of endWith, it ends no later than the handle's own context.
func (l *Lock) workContext(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, end := context.WithCancelCause(context.WithValue(ctx, heldKey{l.name}, l))
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	endHandle := l.cancel
	l.cancel = func(cause error) {
		end(cause)
		endHandle(cause)
	}
	if l.ctx.Err() != nil {
		end(context.Cause(l.ctx))
	}
	return ctx, end
}

var errNoAnswer = errors.New("the agent has not answered")

// Extend replaces the lock's maximum time (WithHoldAtMost) with d, counted from now. Call it whenever the
// work has made progress: the lock is then lost only if the work hangs for d. If the lock had no maximum
// time, it has one now. Extend does not wait, and needs no agent.
//
// Errors: ErrInvalid if d is below a millisecond, and those of Token.
func (l *Lock) Extend(d time.Duration) error {
	s := l.session
	if err := checkMaximumTime("Extend: the duration", d); err != nil {
		return l.named(err)
	}
	if s.forked() {
		return ErrForked
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.clock()
	s.loseExpired(now)
	if err := l.notHeld(); err != nil {
		return l.named(err)
	}
	s.startMaximumTime(l.hold(), d, now)
	return nil
}

// trouble returns why the session can be granted no lock now, or nil.
func (s *Session) trouble() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.reach == raftlockv1.Reason_REASON_NO_LEADER || s.reach == raftlockv1.Reason_REASON_NO_QUORUM:
		return s.withConnectionErrorLocked(fmt.Errorf("the agent can reach %w", sentinel(s.reach)))
	case s.phase != phaseReady:
		return s.withConnectionErrorLocked(errNoAnswer)
	}
	return nil
}

func (o *ownSession) trouble() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.session == nil {
		return nil
	}
	return o.session.trouble()
}
