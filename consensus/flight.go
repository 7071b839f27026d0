package consensus

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// A round is in flight from when its entry is given to raft until its proposals are answered. This file
// decides when a round may begin while others are in flight (design section 7, decision 0028).

// fly takes one step while rounds are in flight: it begins another one, ends the oldest, or waits. An
// error ends the leadership.
func (l *Leadership) fly() error {
	oldest, newest := l.flights[0], l.flights[len(l.flights)-1]
	var written, wake <-chan struct{}
	var due <-chan time.Time
	switch left := l.gap() - time.Since(newest.times.begun); {
	case isClosed(oldest.done), !l.Far():
	case len(l.flights) == overlapMax:
	case l.transfers.Load() > 0:
	case left > 0:
		due = time.After(left)
	case !isClosed(newest.times.written):
		// Until then raft may refuse the entry during a transfer, and its retry would come after the
		// next entry.
		written = newest.times.written
	case l.beginEarly():
		return nil
	default:
		wake = l.wake
	}
	select {
	case <-oldest.done:
		return l.finish()
	case <-due:
	case <-written:
	case <-wake:
	}
	return nil
}

// gap returns the shortest time between the starts of two rounds in flight. Only the network's share
// of a commit can overlap with the next. Entries that come faster would queue at the followers' disks.
func (l *Leadership) gap() time.Duration {
	return max(gapMin, l.commitTime/overlapMax, l.commitTime-l.distance.roundTrip())
}

// beginEarly begins a round with the next batch, unless one of its commands has to wait for the rounds
// in flight, or all of them can (patience.go).
func (l *Leadership) beginEarly() bool {
	queue, full := l.peek()
	batch := queue[:fitting(queue)]
	if len(batch) == 0 || !full && l.allPatient(batch) {
		return false
	}
	touched := l.sessionsInFlight()
	if slices.ContainsFunc(batch, func(q queued) bool { return l.mustWait(q, touched) }) {
		return false
	}
	var answers []*command.Result
	l.node.machine.inspect(func(s *fsm.State) {
		for _, q := range batch {
			q.prepare(s)
		}
		// The state lacks the rounds in flight, so a refusal could be wrong: an earlier copy of the same
		// request may be among them.
		if slices.ContainsFunc(batch, func(q queued) bool { return l.judge(q.Command, s, touched) != nil }) {
			return
		}
		for _, q := range batch {
			answers = append(answers, q.check(s))
		}
	})
	if answers == nil {
		return false
	}
	if admitted := answerSome(l.takeFirst(len(batch)), answers); len(admitted) > 0 {
		l.begin(admitted)
	}
	return true
}

// mustWait reports whether a proposal needs the outcome of the rounds in flight. The answer of its Check
// is final, so Check must see all earlier commands of the session.
func (l *Leadership) mustWait(q queued, inFlight map[string]bool) bool {
	if q.First {
		return true
	}
	return !l.leader.Overlaps(q.Command) || q.Check != nil && inFlight[sessionOf(q.Command)]
}

// sessionsInFlight returns the sessions that the rounds in flight are about.
func (l *Leadership) sessionsInFlight() map[string]bool {
	sessions := make(map[string]bool)
	for _, r := range l.flights {
		for _, q := range r.batch {
			sessions[sessionOf(q.Command)] = true
		}
	}
	return sessions
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
