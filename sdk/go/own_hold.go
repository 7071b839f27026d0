package raftlock

import (
	"container/list"
	"context"
	"time"
)

const (
	// ownHoldAfter is how long a call must wait for one hold of its own session before that is logged.
	// Shorter waits are normal among goroutines.
	ownHoldAfter = 5 * time.Second
	// nestedAfter replaces it if the call's context comes from that hold.
	nestedAfter = time.Second
	// checkSpacing limits a session to 200 repeated checks a second, on average. Each wakes a goroutine
	// and takes the session's mutex, so too many of them would delay the heartbeats.
	checkSpacing = 5 * time.Millisecond
)

// ownHoldCauses has the likely reasons why a call waits for a hold of its own session. The client cannot tell which.
const ownHoldCauses = "another goroutine may still be using it, an earlier call may have returned without Unlock, " +
	"or this call is nested and needs LockAgain"

// awaitDecision returns when the acquire is decided or ctx ends. Meanwhile it warns if the call waits
// for a hold of its own session, which may be a deadlock.
func (l *Lock) awaitDecision(ctx context.Context) {
	patience := ownHoldAfter
	if ctx.Value(heldKey{l.name}) != nil {
		patience = nestedAfter
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		select {
		case <-l.decided:
			return
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if token := l.session.newlyBlocking(l, patience); token != 0 {
			l.session.log.Warn("waiting for a lock that this process holds itself; "+ownHoldCauses,
				"lock", l.name, "token", token)
		}
		timer.Reset(l.session.checkInterval())
	}
}

// checkInterval returns how long a waiter sleeps until it checks again for a hold of its own session.
func (s *Session) checkInterval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiters := s.backlog.Len() + len(s.locks) - len(s.held) // an upper bound: one name can have several holds
	return max(ownHoldAfter, time.Duration(waiters)*checkSpacing)
}

// newlyBlocking returns the token of a hold of this session that has kept waiter in the queue for this
// long, or 0. It returns each hold only once.
func (s *Session) newlyBlocking(waiter *Lock, long time.Duration) (token uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.heldLock(waiter.name)
	if waiter.state != lockWaiting || h == nil || h.blocking || s.cfg.clock()-h.granted < long {
		return 0
	}
	h.blocking = true
	return h.token
}

func (s *Session) noteHeld(l *Lock) {
	if s.held[l.name] == nil {
		s.held[l.name] = list.New()
	}
	l.inHolds = s.held[l.name].PushBack(l)
}

func (s *Session) forgetHeld(l *Lock) {
	if l.inHolds == nil {
		return
	}
	same := s.held[l.name]
	if same.Remove(l.inHolds); same.Len() == 0 {
		delete(s.held, l.name)
	}
	l.inHolds = nil
}

// heldLock returns the session's oldest hold of this lock, or nil.
func (s *Session) heldLock(name string) *Lock {
	if same := s.held[name]; same != nil {
		return same.Front().Value.(*Lock)
	}
	return nil
}
