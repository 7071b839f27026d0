package raftlock

import (
	"context"
	"slices"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

// Work that outlasts its grace keeps its lock (docs/work.md). For the application, its handle has ended, and
// after Close so has the session. In the cluster, both last until the work returns.

// newKeeper returns a handle that holds l's lock after l has ended, or nil if l has ended already.
func (l *Lock) newKeeper() managed.Lock {
	s := l.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loseExpired(s.cfg.clock())
	if l.notHeld() != nil {
		return nil
	}
	keeper := l.hold().newHandle(l.ctx)
	keeper.isKeeper = true
	return keeper
}

// closeAfter reports whether some of this work has outlasted its grace and keeps its lock. If so, the session
// is closed for the application now, and in the cluster when that work no longer needs it.
func (s *Session) closeAfter(work *managed.Group) bool {
	if !work.KeepsLocks() {
		return false
	}
	if s.closeForCallers() {
		go func() {
			work.WaitForKeptLocks()
			_ = s.Close(context.Background()) // the lease limits it
		}()
	}
	s.cfg.lines.Flush() // the program may exit next
	return true
}

// closeForCallers ends all waits and handles as Close does, but goes on renewing the locks. It returns false
// if there was nothing to do.
func (s *Session) closeForCallers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loseExpired(s.cfg.clock())
	if s.checkOpen() != nil {
		return false
	}
	closed := refused(raftlockv1.Reason_REASON_SESSION_ENDED, "closed")
	s.endForCallers(closed)
	s.failBacklog(closed)
	for _, l := range s.locks {
		switch {
		case l.state == lockRequested || l.state == lockWaiting:
			s.cancelAcquire(l, closed.maybeApplied())
		case l.state == lockHeld && !l.returned:
			s.loseAndGiveBack(l, closed)
		case l.state == lockHeld:
			l.endHandles(lostWithSession(closed))
		}
	}
	return true
}

// endHandles makes all handles of this grant lost, except its keeper. It releases nothing.
func (l *Lock) endHandles(err error) {
	cause := l.named(err)
	l.handlesErr, l.unlocked = err, true
	l.cancel(cause)
	l.entered = slices.DeleteFunc(l.entered, func(again *Lock) bool {
		if !again.isKeeper {
			again.cancel(cause)
		}
		return !again.isKeeper
	})
	close(l.lost)
}

// endedByClose returns the error of endHandles if that has ended this handle, and otherwise nil.
func (l *Lock) endedByClose() error {
	if l.isKeeper || l.unlockedEarly {
		return nil
	}
	return l.hold().handlesErr
}
