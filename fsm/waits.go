package fsm

// This file tells the leader what becomes of waits, and who is in their way. Nothing here is stored.

import "github.com/raftlock/raftlock/fsm/command"

// WaitChange says that a wait has entered or left a lock's queue.
type WaitChange struct {
	Lock string
	// Arrival is as in Wait.
	Arrival uint64
	Request RequestID
	// Left is false for a new wait. One that has left may have been granted, or have a reason in Gone.
	Left, Granted bool
	Gone          command.Gone
}

// RequestID names an acquire for as long as it waits or holds, also across conversions.
type RequestID struct {
	Session ID
	// Seq is 0 for a plain acquire, whose session has no other.
	Seq uint64
}

func (sess *session) requestID(req *request) RequestID {
	if sess.plain != nil {
		return RequestID{Session: sess.id}
	}
	return RequestID{sess.id, req.seq}
}

func (s *State) waitChanged(sess *session, wait *request, left bool) *WaitChange {
	s.waits = append(s.waits, WaitChange{Lock: wait.lock, Arrival: wait.order, Request: sess.requestID(wait), Left: left})
	return &s.waits[len(s.waits)-1]
}

// Contended lists the locks that have waiters. A lock is repeated for each of them.
func (s *State) Contended() func(yield func(string) bool) {
	return func(yield func(string) bool) { s.queue.Scan(func(wait *request) bool { return yield(wait.lock) }) }
}

// HasWaiters reports whether anybody waits for a lock.
func (s *State) HasWaiters(lock string) bool { return s.lock(lock).waiters > 0 }

// Holds lists the holds of a lock as ChangeTaken, and what only a minimum time keeps as ChangeKept.
func (s *State) Holds(lock string) func(yield func(Change) bool) {
	return func(yield func(Change) bool) {
		for hold := range s.holds(s.lock(lock)) {
			c := changeOf(ChangeKept, nil, hold)
			if hold.state != stateKept {
				c = changeOf(ChangeTaken, s.session(hold.session), hold)
			}
			if !yield(c) {
				return
			}
		}
	}
}
