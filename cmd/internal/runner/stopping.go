//go:build linux || darwin

package runner

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/internal/closing"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// checkInterval is the longest sleep between two checks of the clock. Timers stop while the host is
// suspended, but the holder deadline does not.
const checkInterval = 100 * time.Millisecond

// exitPoll is how often to check for processes that are expected to end.
const exitPoll = 20 * time.Millisecond

// These are the reasons to stop a command.
var (
	errNotRenewed = errors.New("the lock was not renewed in time")
	errRevoked    = errors.New("the lock was revoked")
	errGone       = errors.New("the lock was lost")
	errTooLong    = errors.New("--hold-at-most has expired")
)

// stoppedError tells the user why the command was stopped, and whether that took a SIGKILL.
func (c *Config) stoppedError(cause error, killed bool) error {
	how := "stopped"
	if killed {
		how = "killed"
	}
	if cause == errTooLong {
		return tooLongError(fmt.Sprintf("the command was %s after %v (--hold-at-most); check for unfinished work", how, c.Terms.AtMost))
	}
	return fmt.Errorf("%w; the command was %s, check for unfinished work", cause, how)
}

// tooLongError is errTooLong with another text.
type tooLongError string

func (e tooLongError) Error() string { return string(e) }
func (tooLongError) Unwrap() error   { return errTooLong }

// closingCause returns how to record the hold of a run that has ended with err.
func closingCause(err error) closing.Cause {
	switch {
	case errors.Is(err, errTooLong):
		return closing.MaximumTime
	case errors.Is(err, errNotRenewed):
		return closing.NotRenewed
	}
	return closing.Ordinary
}

// whyText formats the reason given by the user who wants the lock, if there is one.
func whyText(w raftlock.Wanted) string {
	if w.Why == "" {
		return ""
	}
	return fmt.Sprintf(" (%q)", w.Why)
}
