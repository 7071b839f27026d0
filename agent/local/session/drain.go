package session

import (
	"cmp"
	"errors"
	"slices"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// ErrDrained means that this agent refuses new sessions and acquires because it is about to stop.
var ErrDrained = errors.New("this host's agent is being drained, and accepts no new locks")

// DrainReason is the reason that the caller gets with ErrDrained, and DrainAdvice says what to do.
// QUEUE_FULL is reused because the SDKs retry on it, whereas an unknown reason would
// end their session.
const (
	DrainReason = api.Reason_REASON_QUEUE_FULL
	DrainAdvice = "try again later, or on another host"
)

var drainRefusal = &refusal{why: DrainReason, cause: api.Cause_CAUSE_DRAINED, detail: ErrDrained.Error() + "; " + DrainAdvice}

// CancelDrain ends a drain: this agent accepts new sessions and acquires again.
func (h *Host) CancelDrain() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setLeaving(false)
	h.setDraining(false)
}

// Leave begins a drain: heartbeats now ask the leader to replace this agent as a voter. No request
// is refused until SetTurn(true), and existing sessions keep their holds and waits throughout.
// Leave reports whether the drain is new.
func (h *Host) Leave() (begun bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	begun = !h.leaving
	h.setLeaving(true)
	return begun
}

// Leaving reports whether a drain was requested, even if it still waits for another host's drain.
func (h *Host) Leaving() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leaving
}

// SetTurn sets whether this agent's drain may proceed, or must wait for another host's drain. Only
// a proceeding drain refuses new sessions and acquires, except to those whom it spares (spare.go).
// After MayStop, the drain always proceeds.
func (h *Host) SetTurn(turn bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setDraining(h.leaving && turn || h.mayStop)
}

// setDraining begins or ends the refusals. Each time they begin, all locks that were asked for until then
// count as older. The caller holds mu.
func (h *Host) setDraining(on bool) {
	switch {
	case !on:
		h.older = nil
	case !h.draining:
		h.older = newOlderLocks(h.sessions)
	}
	h.draining = on
}

// setLeaving sets whether heartbeats report a drain to the leader. The caller holds mu.
func (h *Host) setLeaving(on bool) {
	if on != h.leaving {
		h.leaving, h.drainedAt, h.mayStop = on, h.cfg.Clock(), false
		h.beatSoon = true // the leader should know at once
		h.cfg.Wake()
	}
}

// stopPriority is added to the reported age of a drain once the administrator has been told that
// this agent can be stopped. The leader lets the oldest drain go first. Without this boost, a new
// leader could reorder two almost simultaneous drains and let both agents stop.
const stopPriority = 24 * time.Hour

// MayStop reports whether the administrator may be told that this agent can be stopped. If so, the drain spares
// nobody from now on.
//
// The caller has found no hold, and plainSpared is what PlainSpared returned before it looked. MayStop returns
// false if work may have begun since: a wait was granted, or its process has taken a plain lock.
func (h *Host) MayStop(plainSpared uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.plainSpared != plainSpared || len(h.holds()) > 0 {
		return false
	}
	h.mayStop, h.older = h.draining, nil
	return true
}

// Resuming reports whether a session from before this agent's restart may hold locks that it has not listed yet.
func (h *Host) Resuming() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.readClock()
	for _, s := range h.sessions {
		if !s.resync.listed && now < s.lease.latest() {
			return true
		}
	}
	return false
}

// Uptime returns how long ago this run of the agent began.
func (h *Host) Uptime() time.Duration { return h.cfg.Clock() - h.startedAt }

// Incarnation returns the random id of this run of the agent.
func (h *Host) Incarnation() uint64 { return h.cfg.Incarnation }

// Draining reports whether this agent refuses new locks because of a drain, and how long ago that
// drain was asked for.
func (h *Host) Draining() (since time.Duration, on bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.draining {
		return 0, false
	}
	return h.cfg.Clock() - h.drainedAt, true
}

// Hold is a lock that a session of this host holds.
type Hold struct {
	Lock string
	// Token is 0 if the acquire is still unanswered, and so may be granted at any moment.
	Token uint64
	// Identity is the user who opened the session, such as "uid:1000". PID is the process
	// that opened it; 0: unknown.
	Identity string
	PID      int32
	Revoked  bool
	// Sharer is the session's id if the hold is shared, and zero otherwise.
	Sharer ID
	// DuringDrain is true if the lock was asked for during a drain that still spares holders.
	DuringDrain bool
}

// Holds returns every lock that sessions of this host hold, sorted by name. Requests that wait in
// the queue of their lock are not in the list. Those that SparePlain has allowed are, with their owner as Identity.
func (h *Host) Holds() []Hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.holds()
}

func (h *Host) holds() []Hold {
	var out []Hold
	for asked := range h.unsettled {
		out = append(out, *asked)
	}
	for _, s := range h.sessions {
		for _, e := range s.entries {
			if waits := e.answered && !e.held(); e.acquire && !waits && !e.lost {
				hold := Hold{
					Lock: e.lock, Token: e.token, Revoked: e.revoked, DuringDrain: h.older != nil && !h.older.has(s, e),
					Identity: s.opener.peer.Identity(), PID: s.opener.peer.Process().GetPid(),
				}
				if e.mode == command.Mode_MODE_SHARED {
					hold.Sharer = s.id
				}
				out = append(out, hold)
			}
		}
	}
	slices.SortFunc(out, func(a, b Hold) int { return cmp.Compare(a.Lock, b.Lock) })
	return out
}

// Waiter is a session of this host whose request is in a lock's queue. Identity and PID are as in Hold.
type Waiter struct {
	Lock, Identity string
	PID            int32
}

// Waiters lists the waits that Count counts, in no order.
func (h *Host) Waiters() []Waiter {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []Waiter
	for _, s := range h.sessions {
		for _, e := range s.entries {
			if e.countedAs == countedAsWait {
				out = append(out, Waiter{Lock: e.lock, Identity: s.opener.peer.Identity(), PID: s.opener.peer.Process().GetPid()})
			}
		}
	}
	return out
}
