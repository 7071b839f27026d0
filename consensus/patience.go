package consensus

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// If several processes want one lock, each asks for it again as soon as it has released it. Such a
// request is patient: it only joins the lock's queue, so a short delay does not matter. It does not
// start a round, but joins the next round that another command starts, such as the current holder's
// release. So each hand-off of the lock takes one round instead of two (decision 0011).

// patientMax is how long patient commands wait for another command to start a round.
const patientMax = 5 * time.Millisecond

// waitForUrgent waits while all queued commands are patient, but for patientMax at most. It returns
// false if leadership may have changed or the node closes.
func (l *Leadership) waitForUrgent() bool {
	timer := time.After(patientMax)
	for seen := 0; ; {
		queue, full := l.peek()
		if len(queue) == 0 || full || !l.allPatient(queue[seen:]) {
			return true
		}
		seen = len(queue)
		select {
		case <-l.wake:
		case <-timer:
			return true
		case <-l.node.changed:
			return false
		case <-l.node.closing:
			return false
		}
	}
}

// peek returns the queue, and whether it fills an entry. Only the proposer calls it, because only the
// proposer takes commands out of the queue.
func (l *Leadership) peek() (queue []queued, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queue, l.fillsEntry()
}

// allPatient reports whether all of the commands are patient. The proposer calls it between two rounds, so the
// state says who has each lock now.
func (l *Leadership) allPatient(queue []queued) (all bool) {
	l.node.machine.inspect(func(s *fsm.State) {
		all = !slices.ContainsFunc(queue, func(q queued) bool { return !s.JoinsQueue(q.Command) })
	})
	return all
}
