package consensus

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// An acquire of a held lock is called patient: it only joins the lock's queue, so a short delay
// does not matter. It waits briefly to share a log entry with the next command, typically the
// holder's release. Each hand-off of a contended lock then takes one commit instead of two
// (decision 0011).

// patientMax is how long acquires of held locks wait to share a log entry with another command.
const patientMax = 5 * time.Millisecond

// waitForUrgent delays the next batch, for at most patientMax, while the queue has only acquires
// that would wait anyway. It returns false if leadership may have changed or the node closes.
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

// peek returns the queue without copying it, and whether it fills a log entry. Only the proposer
// may call it, because nothing else dequeues.
func (l *Leadership) peek() (queue []queued, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queue, l.fillsEntry()
}

// allPatient reports whether every command would only join a lock's wait queue, or name a program: a name
// is followed by an acquire, whose entry it shares. The state lacks the rounds in flight, which can only cost time.
func (l *Leadership) allPatient(queue []queued) (all bool) {
	l.node.machine.inspect(func(s *fsm.State) {
		all = !slices.ContainsFunc(queue, func(q queued) bool { return !s.JoinsQueue(q.Command) && q.Command.GetSetProgram() == nil })
	})
	return all
}
