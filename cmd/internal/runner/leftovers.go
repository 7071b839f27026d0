//go:build linux || darwin

package runner

import (
	"errors"
	"fmt"
	"time"
)

// Leftovers are the processes that a command leaves running. After a success they are part of its work, so the
// lock is kept for them, and the run fails if they are stopped. Otherwise they get the time of Config.Linger.

const (
	// leftoversNamedAfter is when the user is told of the leftovers that keep the lock.
	leftoversNamedAfter = 5 * time.Second
	// leftoversMax limits the wait for them, unless the run has a maximum time. Without a limit, an endless
	// process would make all hosts skip the job for ever.
	leftoversMax = 10 * time.Minute
)

// startDetached is the advice for a daemon. If it kept the command's output, a tee that copies it would never end.
const startDetached = "start them with setsid and their own output, as in setsid DAEMON >LOG 2>&1 &"

// errInterrupted is the cause if a signal has ended the wait for leftovers.
var errInterrupted = errors.New("raftlock run got a signal")

// leftoversOverdue returns why the leftovers of a command that ended so long ago must be stopped, or nil.
// awaited is true if they are part of its work.
func (c *Config) leftoversOverdue(since time.Duration, awaited bool) error {
	limit := c.Linger
	if awaited {
		limit = leftoversMax
	}
	if since < limit || awaited && c.Terms.AtMost > 0 {
		return nil
	}
	return fmt.Errorf("the command ended %v ago", limit)
}

// nameLeftovers tells the user which processes keep the lock.
func (r *run) nameLeftovers(which string) {
	limit := fmt.Sprintf("for at most %v", leftoversMax)
	if r.cfg.Terms.AtMost > 0 {
		limit = "or until --hold-at-most expires"
	}
	r.printMessage("%q: the command has left processes running (%s); the lock is kept until they end, %s; if they are not part of the work, stop them in the command, or "+startDetached,
		r.cfg.Lock, which, limit)
}

// leftoversError is the error of a run whose awaited leftovers were stopped.
func leftoversError(cause error) error {
	return fmt.Errorf("%w; the command succeeded, but the processes that it left running were stopped, check for unfinished work", cause)
}
