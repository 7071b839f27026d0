package session

import (
	"cmp"
	"errors"
	"slices"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// ErrDrained: this agent is to stop soon, so it refuses new sessions and acquires.
var ErrDrained = errors.New("this host's agent is being drained, and accepts no new locks")

// DrainReason is the reason that the caller gets with ErrDrained, and DrainAdvice says what to
// do. SDKs of every release try again later if they get this reason. If they do not know a
// reason, they give up the session.
const (
	DrainReason = api.Reason_REASON_QUEUE_FULL
	DrainAdvice = "try again later, or on another host"
)

var drainText = ErrDrained.Error() + "; " + DrainAdvice

// CancelDrain ends a drain: this agent accepts new sessions and acquires again.
func (h *Host) CancelDrain() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setLeaving(false)
	h.draining = false
}

// Leave begins a drain without refusing anything yet: only the heartbeats say that this agent is
// to stop. It reports whether the drain is new.
func (h *Host) Leave() (begun bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	begun = !h.leaving
	h.setLeaving(true)
	return begun
}

// Leaving reports whether a drain was asked for, whether or not it is this agent's turn.
func (h *Host) Leaving() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leaving
}

// SetTurn says whether it is the turn of this agent, which is leaving. Only then does it refuse new
// sessions and acquires. After MayStop, it keeps its turn.
func (h *Host) SetTurn(turn bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.draining = h.leaving && turn || h.mayStop
}

// setLeaving sets what the heartbeats say. The caller holds mu.
func (h *Host) setLeaving(on bool) {
	if on != h.leaving {
		h.leaving, h.drainedAt, h.mayStop = on, h.cfg.Clock(), false
		h.beatSoon = true // the leader should know at once
		h.cfg.Wake()
	}
}

// stopPriority is added to the time for which an agent has been drained, once its administrator was
// told that it can be stopped. If two agents are drained at almost the same time, a new leader
// could otherwise take the other one for the first, and both would be stopped.
const stopPriority = 24 * time.Hour

// MayStop notes that the administrator was told that this agent can be stopped.
func (h *Host) MayStop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mayStop = h.draining
}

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
	// Token is 0 if the cluster has not answered the acquire yet. The session may hold the lock
	// at any moment then.
	Token uint64
	// Identity is the user who opened the session, such as "uid:1000". PID is the process
	// that opened it; 0: unknown.
	Identity string
	PID      int32
	Revoked  bool
	// Sharer is the session, if others can share the lock. Otherwise it is zero.
	Sharer ID
}

// Holds returns every lock that sessions of this host hold, by name. Requests that wait in the
// queue of their lock are not in the list.
func (h *Host) Holds() []Hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []Hold
	for _, s := range h.sessions {
		for _, e := range s.entries {
			if waits := e.answered && !e.held; e.acquire && !waits && !e.lost {
				hold := Hold{
					Lock: e.lock, Token: e.token, Revoked: e.revoked,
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
