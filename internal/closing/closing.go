// Package closing lets raftlock run tell the Go SDK why it closes a session that still holds a lock. The cause
// changes only what the agent records. It is no part of the SDK's API, because only raftlock run gives up a
// lock before its deadline and keeps it until its job is gone.
package closing

import "context"

// Cause is why a session is closed.
type Cause uint8

const (
	// Ordinary is the cause of every application's close.
	Ordinary Cause = iota
	// NotRenewed means that the job was stopped because its lease was about to end.
	NotRenewed
	// MaximumTime means that the job was stopped because its maximum time had ended.
	MaximumTime
	// Killed means that the process for which the session was opened was killed.
	Killed
)

type key struct{}

// WithCause returns a context for Session.Close.
func WithCause(ctx context.Context, cause Cause) context.Context {
	return context.WithValue(ctx, key{}, cause)
}

// CauseOf returns the cause that was given to WithCause, or Ordinary.
func CauseOf(ctx context.Context) Cause {
	cause, _ := ctx.Value(key{}).(Cause)
	return cause
}
