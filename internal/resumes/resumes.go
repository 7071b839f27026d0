// Package resumes lets this module's programs learn when the Go SDK has resumed a session. It is no
// part of the SDK's API, because applications need not know: raftlock run does, because its second
// process has no connection to the agent, and must join a restarted agent again.
package resumes

import "context"

type key struct{}

// Notify returns a context for opening a session. That session sends on c after each resume. It does
// not block, so c needs a buffer.
func Notify(ctx context.Context, c chan struct{}) context.Context {
	return context.WithValue(ctx, key{}, c)
}

// Channel returns the channel that was given to Notify, or nil.
func Channel(ctx context.Context) chan struct{} {
	c, _ := ctx.Value(key{}).(chan struct{})
	return c
}
