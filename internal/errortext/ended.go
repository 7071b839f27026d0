package errortext

import (
	"context"
	"errors"
)

// Ended returns the error of a call whose context has ended with cause. It matches cancelled and cause. Its text
// begins with that of cancelled, or with "timed out" after a deadline.
func Ended(cancelled, cause error) error { return ended{cancelled, cause} }

// EndedAs returns the words with which that error begins.
func EndedAs(cancelled, cause error) string {
	if errors.Is(cause, context.DeadlineExceeded) {
		return "timed out"
	}
	return cancelled.Error()
}

type ended struct{ cancelled, cause error }

func (e ended) Error() string   { return EndedAs(e.cancelled, e.cause) + ": " + e.cause.Error() }
func (e ended) Unwrap() []error { return []error{e.cancelled, e.cause} }
