package raftlock

import (
	"context"
	"slices"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

// Close frees no lock under work that it can know of (docs/work.md). It has three steps, and one grace for all:
//
//  1. It tells managed work to stop, and waits for it. That work can still use other locks.
//  2. It makes all handles invalid, and waits until they are unlocked (awaitUnlocks).
//  3. It ends the session. If managed work has outlasted the grace, it does so only for the application. In the
//     cluster, the session and its locks last until that work returns (closeAfter).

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

// awaitUnlocks makes all handles invalid, and waits until they are unlocked, or until the grace of work or ctx
// ends. The caller holds the session's mutex, which is released during the wait. Without a wait, the caller
// can therefore end the session before another handle is returned.
func (s *Session) awaitUnlocks(ctx context.Context, work *managed.Group) error {
	s.loseExpired(s.cfg.clock())
	if !work.InGrace() || !s.hasUsers() {
		return nil
	}
	s.closeForCallers()
	unlocked := map[<-chan struct{}]string{}
	for _, l := range s.locks {
		if l.hasUsers() {
			unlocked[l.unused.Done()] = l.name
		}
	}
	s.mu.Unlock()
	defer s.mu.Lock()
	return work.WaitForUnlocks(ctx, unlocked)
}

func (s *Session) hasUsers() bool {
	for _, l := range s.locks {
		if l.hasUsers() {
			return true
		}
	}
	return false
}

// hasUsers reports whether this grant is held, and the application has a handle of it that is not unlocked.
func (l *Lock) hasUsers() bool {
	return l.state == lockHeld && l.returned &&
		(!l.unlocked || slices.ContainsFunc(l.entered, func(again *Lock) bool { return !again.isKeeper }))
}

// noteIfUnused ends the wait of Close for this grant if it has no users left.
func (l *Lock) noteIfUnused() {
	if l.markUnused != nil && !l.hasUsers() {
		l.markUnused()
	}
}

// closeAfter closes the session for the application now, and in the cluster when this work no longer needs it.
// The caller holds the session's mutex.
func (s *Session) closeAfter(work *managed.Group) {
	s.closeForCallers()
	if s.keptForWork {
		return
	}
	s.keptForWork = true
	for _, l := range s.locks {
		l.leaveToKeeper()
	}
	go func() {
		work.WaitForKeptLocks()
		_ = s.close(context.Background(), new(managed.Group), 0) // the lease limits it
	}()
}

// closeForCallers ends all waits and handles as Close does, but goes on renewing the locks.
func (s *Session) closeForCallers() {
	if s.checkOpen() != nil {
		return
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
}

// endHandles makes all handles of this grant lost, except its keeper. It releases nothing.
func (l *Lock) endHandles(err error) {
	cause := l.named(err)
	l.handlesErr = err
	l.unused, l.markUnused = context.WithCancel(context.Background())
	l.cancel(cause)
	for _, again := range l.entered {
		if !again.isKeeper {
			again.cancel(cause)
		}
	}
	close(l.lost)
}

// leaveToKeeper follows endHandles. Unlock no longer releases this grant, because the work may be inside it.
func (l *Lock) leaveToKeeper() {
	l.unlocked = true
	for _, again := range l.entered {
		again.unlocked = !again.isKeeper
	}
	l.entered = slices.DeleteFunc(l.entered, func(again *Lock) bool { return again.unlocked })
}

// endedByClose returns the error of endHandles if that has ended this handle, and otherwise nil.
func (l *Lock) endedByClose() error {
	if l.isKeeper || l.unlockedEarly {
		return nil
	}
	return l.hold().handlesErr
}
