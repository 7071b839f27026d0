//go:build stepwise

package promise

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// The promise is checked on the deadlines themselves, so it takes no rival and no expiry to break it.
// All times in this file are true times.

// check returns how the promise is broken, or "".
func (w *world) check() string {
	if broken := w.checkMinimum(); broken != "" {
		return broken
	}
	drift := w.scenario.drift
	if w.owner != nil {
		return w.checkHold("the owner", 0, w.owner.hold, drift.agent)
	}
	if w.app == nil || w.app.ended() {
		return ""
	}
	for lock := range names {
		h := w.app.hold(lock)
		if broken := w.checkHold("the client", lock, h, drift.client); broken != "" {
			return broken
		}
		// A resume names the session's deadline.
		if until := drift.client.timeAt(h.deadline); until > w.now && h.deadline > w.app.deadline() {
			return fmt.Sprintf("the client counts on %s until %v, but an agent that restarts now releases it sooner", names[lock], shown(until))
		}
	}
	if until := drift.client.timeAt(w.app.deadline()); w.sessionMayEndBefore(until) {
		return fmt.Sprintf("the client counts on its session until %v, but a leader may end it sooner", shown(until))
	}
	return cmp.Or(w.checkAgent(), w.checkSDK())
}

// checkSDK checks what the Go SDK knows of the log. A mistake in that breaks the promise only several
// choices later, which few schedules reach.
func (w *world) checkSDK() string {
	c := w.sdk()
	s, alive := w.leader.state().Session(w.scenario.session)
	if c == nil || !alive {
		return ""
	}
	ttl := time.Duration(s.TTLNanos)
	// A late open can create an ended session again, with its first TTL and without its locks.
	if low, high := c.sdk.TTLs(); (ttl < low || ttl > high) && !slices.ContainsFunc(w.log, w.endsSession) {
		return fmt.Sprintf("the client counts on a TTL of %v to %v, but the log has %v", low, high, ttl)
	}
	for lock, name := range names {
		h, inLog := c.hold(lock), w.locks[lock].holder(w.scenario.session).GetToken()
		if h.token != 0 && h.deadline > w.clientClock() && h.token != inLog && !c.sdk.Converting(c.handles[lock]) {
			return fmt.Sprintf("the client counts on token %d for %s, but the log has %d", h.token, name, inLog)
		}
	}
	return ""
}

func (w *world) endsSession(e entry) bool {
	return slices.ContainsFunc(e.commands(), func(c *command.Command) bool {
		return c.GetEnd() != nil && string(c.Session) == string(w.scenario.session[:])
	})
}

// checkHold checks that a valid lock is in the log, and that no leader may take it before its deadline.
func (w *world) checkHold(who string, lock int, h hold, clock rate) string {
	until := clock.timeAt(h.deadline)
	if h.token == 0 || until <= w.now {
		return ""
	}
	var but string
	switch inLog := w.locks[lock].holder(w.scenario.session); {
	case inLog == nil:
		but = "the log has released it"
	case inLog.Mode == command.Mode_MODE_SHARED && !h.shared:
		but = "the log lets others share it"
	case w.sessionMayEndBefore(until):
		but = "a leader may end its session sooner"
	case w.mayReleaseBefore(lock, h.seq, until):
		but = "it is revoked, and the leader may release it sooner"
	default:
		return ""
	}
	return fmt.Sprintf("%s counts on %s until %v, but %s", who, names[lock], shown(until), but)
}

// checkAgent checks that the agent releases no hold before the client's deadline. For gRPC it also checks
// the deadlines that the agent tells, which the Go SDK may have shortened. For JSON lines, a restarted
// agent overestimates them on purpose, and tells nobody.
func (w *world) checkAgent() (broken string) {
	drift := w.scenario.drift
	_, tells := w.app.(*sdkClient)
	deadline := w.host.Deadlines(w.scenario.session, func(seq uint64, name string, release time.Duration, told bool) {
		for lock := range names {
			h := w.app.hold(lock)
			if names[lock] != name || h.seq != seq || h.token == 0 || broken != "" {
				continue
			}
			if until := drift.client.timeAt(h.deadline); until > w.now && until > drift.agent.timeAt(release) {
				broken = fmt.Sprintf("the client counts on %s until %v, but its agent releases it sooner", name, shown(until))
			} else if until := drift.agent.timeAt(release); tells && !told && w.sessionMayEndBefore(until) {
				broken = fmt.Sprintf("the restarted agent counts on %s until %v, but a leader may end its session sooner", name, shown(until))
			} else if tells && told {
				h.deadline = release
				broken = w.checkHold("the agent", lock, h, drift.agent)
			}
		}
	})
	if until := drift.agent.timeAt(deadline); broken == "" && tells && w.sessionMayEndBefore(until) {
		return fmt.Sprintf("the agent counts on the session until %v, but a leader may end it sooner", shown(until))
	}
	return broken
}

// sessionMayEndBefore reports whether the leader, or one that is elected now, may end the session before
// a time that is still ahead.
func (w *world) sessionMayEndBefore(t time.Duration) bool {
	if t <= w.now {
		return false
	}
	id, state, clock := w.scenario.session, w.leader.state(), w.scenario.drift.leader.clockAt(t)
	s, alive := state.Session(id)
	successors := lease.Deadline(w.leaderClock()-time.Duration(state.LeaseAgeNanos(id)), time.Duration(s.TTLNanos))
	return !alive || successors < clock || w.leader.MayEndBefore(id, clock)
}

func (w *world) mayReleaseBefore(lock int, seq uint64, t time.Duration) bool {
	h := w.revoked(lock, seq)
	return h != nil && w.leader.MayReleaseBefore(*h, w.scenario.drift.leader.clockAt(t))
}

// revoked returns the application's hold of a lock, if the log has it as revoked. A session can share a
// lock with a hold that it has lost, so seq says which one is meant; 0 means any.
func (w *world) revoked(lock int, seq uint64) (h *lease.Hold) {
	w.leader.state().Revoked(func(i fsm.HoldInfo) bool {
		if i.Session == w.scenario.session && i.Lock == names[lock] && (seq == 0 || i.Seq == seq) {
			h = &lease.Hold{Session: i.Session, Seq: i.Seq, Token: i.Token}
		}
		return true
	})
	return h
}

// keptLock is the minimum time that the application was promised for the first lock.
type keptLock struct {
	token   uint64
	until   time.Duration
	revoked bool // a force-release ends the promise
}

// noteMinimum makes the promise when the application first sees its grant.
func (w *world) noteMinimum() {
	var token uint64
	if w.owner != nil {
		token = w.owner.token
	} else if w.usable() {
		token = w.app.hold(0).token
	}
	if l := w.locks[0]; w.scenario.minimum() > 0 && token > w.kept.token && token == l.Holder.GetToken() {
		w.kept = keptLock{token: token}
		w.promiseMinimum(token, l.granted)
	}
}

// promiseMinimum notes that a minimum time has begun. It is measured on the leaders' clocks.
func (w *world) promiseMinimum(token uint64, since time.Duration) {
	if token == w.kept.token {
		w.kept.until = since + w.scenario.drift.leader.timeAt(w.scenario.minimum())
	}
}

func (w *world) checkMinimum() string {
	if k := w.kept; !k.revoked && k.until > w.now && w.locks[0].Holder.GetToken() != k.token {
		return fmt.Sprintf("%s must stay taken until %v, but the log has freed it", names[0], shown(k.until))
	}
	return ""
}
