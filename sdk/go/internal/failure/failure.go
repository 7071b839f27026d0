// Package failure tells the adapters that repeat a lock call when to give up. It starts no goroutine.
package failure

import (
	"errors"
	"slices"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// permanent lists the errors that waiting does not cure. Client.Lock never returns ErrSessionEnded.
var permanent = []error{raftlock.ErrInvalid, raftlock.ErrDenied, raftlock.ErrClock, raftlock.ErrClosed,
	raftlock.ErrForked, raftlock.ErrSessionEnded}

// Permanent reports whether a lock call that failed with err would fail again, however late.
func Permanent(err error) bool {
	return slices.ContainsFunc(permanent, func(other error) bool { return errors.Is(err, other) })
}
