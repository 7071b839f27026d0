package raftlock

import (
	"errors"
	"slices"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// periodsMax is how many periods a session or a call remembers. It forgets the oldest first.
const periodsMax = 128

// period is a time in which acquires had to wait for one cause.
type period struct {
	cause    string // the name of its span, or "" if nothing was in the way
	from, to time.Time
	// agentTraces means that the agent makes a span for this period, unless it stops first.
	agentTraces bool
}

// appendPeriod appends p, within periodsMax.
func appendPeriod(all []period, p period) []period {
	return append(all[max(0, len(all)+1-periodsMax):], p)
}

// obstacle returns what keeps all requests of the session waiting now, or "".
func (s *Session) obstacle() string {
	_, agentRefused := errors.AsType[*Error](s.downErr)
	switch {
	case s.err != nil:
		return spanOpenSession // a Client opens the next one
	case s.phase == phaseDown && !agentRefused:
		return spanNoAgent
	case s.reach == raftlockv1.Reason_REASON_NO_LEADER, s.reach == raftlockv1.Reason_REASON_NO_QUORUM,
		errors.Is(s.downErr, ErrNoLeader), errors.Is(s.downErr, ErrNoQuorum):
		return spanNoLeader
	case s.phase != phaseReady:
		return spanOpenSession
	}
	return ""
}

// noteObstacle begins a new period if the obstacle has changed. The caller holds the session's mutex.
func (s *Session) noteObstacle() {
	next := period{cause: s.obstacle(), from: time.Now(), agentTraces: s.phase == phaseReady && s.err == nil}
	if len(s.obstacles) > 0 {
		last := &s.obstacles[len(s.obstacles)-1]
		if last.cause == spanOpenSession && next.cause == spanNoLeader {
			last.cause = spanNoLeader // the agent reports a missing leader only after a while
		}
		if last.cause == next.cause && last.agentTraces == next.agentTraces {
			return
		}
		last.to = next.from
	}
	s.obstacles = appendPeriod(s.obstacles, next)
}

// obstaclesBetween returns what has kept requests waiting from then until now, except for what the
// agent's spans show.
func (s *Session) obstaclesBetween(then, now time.Time) (found []period) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wasReady, disconnected := false, false
	for _, p := range s.obstacles {
		if p.to.IsZero() {
			p.to = now
		}
		if !p.to.After(then) {
			continue
		}
		wasReady = wasReady || p.agentTraces
		disconnected = disconnected || wasReady && p.cause == spanNoAgent
		if p.cause != "" {
			found = append(found, p.within(then, now))
		}
	}
	return slices.DeleteFunc(found, func(p period) bool { return p.agentTraces && !disconnected })
}

// within returns the part of p between two times. If there is none, the result ends before it begins.
func (p period) within(from, to time.Time) period {
	if p.from.Before(from) {
		p.from = from
	}
	if p.to.After(to) {
		p.to = to
	}
	return p
}
