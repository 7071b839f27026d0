//go:build linux && !portable

package runner

import "errors"

// A suspended runner cannot report a signal that is meant to end the wait. So the last step before the
// command starts is a question to the runner, which it answers after all signals that it has got (see relay).

var errRunnerSuspended = errors.New("raftlock run was suspended for a whole TTL after the lock was granted")

// askRunner asks the runner to confirm the start, unless its answer is still due.
func (w *warden) askRunner() {
	if !w.answerDue {
		w.answerDue = true
		w.line.send(report{Confirm: true})
	}
}

// awaitAnswer waits until no answer is due, so that a suspended run does not block the queue a second
// time. It returns 0 if the wait for the lock goes on, and otherwise the exit status.
func (w *warden) awaitAnswer() int {
	for w.answerDue {
		o, alive := <-w.orders
		if code := o.interruption(alive); code != 0 {
			return code
		}
		w.answerDue = !o.Confirmed
	}
	return 0
}
