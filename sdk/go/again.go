package raftlock

import (
	"context"
	"fmt"
	"slices"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/errortext"
)

// heldKey is the key of a *Lock in its own context, for LockAgain.
type heldKey struct{ name string }

// LockAgain is a reentrant Lock, for functions that call each other under the same lock. If ctx
// comes from Lock.Context of a lock with this name and of this session, LockAgain does not wait: it
// returns another handle for the same hold, with the same token, and ignores the options. The lock
// is released when all of its handles are unlocked. Unlocking a handle twice is harmless.
// Without such a context, LockAgain is Lock.
//
// The context decides who may reenter, because goroutines have no identity. Pass the context only
// to code that runs on behalf of the holder.
//
// If the handle that ctx came from is lost or unlocked, LockAgain fails with ErrLost or
// ErrReleased, even if another handle still holds the lock. If the lock is shared or has permits,
// LockAgain fails with ErrInvalid, because its caller relies on exclusive access. For the same
// reason, Downgrade fails while the lock has several handles.
func (s *Session) LockAgain(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	h, ok := ctx.Value(heldKey{name}).(*Lock)
	if !ok || h.session != s {
		return s.Lock(ctx, name, opts...)
	}
	l, err := h.enter(ctx)
	if err != nil {
		return nil, fmt.Errorf("lock %s again: %w", errortext.Quote(name), err)
	}
	return l, nil
}

// enter returns another handle for the same grant as l, for LockAgain.
func (l *Lock) enter(ctx context.Context) (*Lock, error) {
	s, h := l.session, l.hold()
	if s.forked() {
		return nil, ErrForked
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loseExpired(s.cfg.clock())
	if err := l.notHeld(); err != nil {
		return nil, err
	}
	switch {
	case h.terms.shared || h.terms.permit >= 0:
		return nil, invalid("only an exclusive lock can be entered again, and this one is shared or has permits")
	case h.convert != nil && h.convert.sharing():
		return nil, invalid("only an exclusive lock can be entered again, and this one is being downgraded")
	}
	return h.newHandle(ctx), nil
}

// newHandle adds a handle to the grant whose original handle is l. The caller holds the session's mutex.
func (l *Lock) newHandle(ctx context.Context) *Lock {
	again := &Lock{session: l.session, name: l.name, seq: l.seq, again: l, lost: l.lost, revoked: l.revoked, asked: l.asked}
	again.makeContext(ctx)
	l.entered = append(l.entered, again)
	return again
}

// hold returns the original handle of the grant: l itself, unless l came from LockAgain.
func (l *Lock) hold() *Lock {
	if l.again != nil {
		return l.again
	}
	return l
}

// handles counts the handles of this grant that are not unlocked: l and those from LockAgain.
func (l *Lock) handles() int {
	if l.unlocked {
		return len(l.entered)
	}
	return len(l.entered) + 1
}

// leave makes a handle invalid and ends its context. It reports whether this was the grant's last
// handle, in which case the caller must release the lock. The caller holds the session's mutex.
func (l *Lock) leave() (last bool) {
	h := l.hold()
	released := refused(raftlockv1.Reason_REASON_RELEASED, "")
	l.unlocked = true
	l.cancel(l.named(released))
	h.entered = slices.DeleteFunc(h.entered, func(again *Lock) bool { return again == l })
	h.noteIfUnused()
	if h.handles() > 0 {
		l.unlockedEarly = l.endedByClose() == nil
		return false
	}
	h.endConversion(released.maybeApplied())
	return true
}
