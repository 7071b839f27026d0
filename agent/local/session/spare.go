package session

// A drain waits for the holders on this host, so it must not refuse them what they need to finish. This file
// decides whom it spares: each process of a session that holds an older lock, and the descendants of such a
// process. See older.go for those locks.

import (
	"slices"
	"sync"
)

// Ancestor identifies a process that this agent can see, by the same values as Peer.Process.
type Ancestor struct {
	PID        int32
	StartTicks uint64
}

// Descendant is a Peer whose ancestors can be looked up.
type Descendant interface {
	Peer
	// Ancestors returns the process's parent, that one's parent and so on, as far as they are known. It may
	// block, and must still work after Release.
	Ancestors() []Ancestor
}

// drainRefuses reports whether a drain refuses a new session or lock to a process. keyHash is as in process.
// own is the session on which the process asks, or nil.
//
// The caller holds mu. During a drain, drainRefuses may release it for a while, so the caller must not rely on
// anything that it has read before.
func (h *Host) drainRefuses(peer Peer, keyHash uint64, own *session) bool {
	if !h.draining {
		return false
	}
	if h.older == nil {
		return true
	}
	h.readClock()
	if own != nil && h.older.heldIn(own) || slices.ContainsFunc(namesOf(peer, keyHash), h.older.heldBy) {
		return false
	}
	child, ok := peer.(Descendant)
	if !ok {
		return true
	}
	h.mu.Unlock()
	ancestors := child.Ancestors()
	h.mu.Lock()
	h.readClock()
	holds := func(a Ancestor) bool { return h.older != nil && h.older.heldBy(processName{visible: a}) }
	return h.draining && !slices.ContainsFunc(ancestors, holds)
}

// SparePlain reports whether a drain lets a process acquire a lock without a session. If so, Holds lists the
// request until settled is called, so that the drain cannot end before the grant is known. The caller calls
// settled when the request is answered or queued, and may call it again. It still owns peer.
func (h *Host) SparePlain(peer Peer, lock, owner string) (settled func(), ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.drainRefuses(peer, 0, nil) {
		return nil, false
	}
	asked := &Hold{Lock: lock, Identity: owner, DuringDrain: true}
	h.unsettled[asked] = struct{}{}
	h.plainSpared++
	return sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.unsettled, asked)
	}), true
}

// PlainSpared counts the requests that SparePlain has allowed. See MayStop.
func (h *Host) PlainSpared() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.plainSpared
}
