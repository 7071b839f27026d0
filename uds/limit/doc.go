// Package limit limits what one identity (one user) may ask of an agent: its request rate, and its
// requests in flight. This keeps one user's busy loop from delaying other users.
//
// An identity that stays below its limits is never refused because of others. The package
// does not know what a request asks for: the caller chooses which requests are limited.
// Heartbeats, releases, cancels and ends of sessions must never be limited (design section 9).
//
// [Turns] is for CPU-heavy requests. Only a few run at once, so that heartbeats find a free CPU,
// and the identities take turns. A renewal or a release never waits for a turn.
//
// [Memory] limits the bytes of each identity's unfinished requests and unread answers.
//
// The package's only goroutine is that of a timer, which logs a refusal by the rate one second later.
// Nobody waits for it. A [Limiter], a Turns and a Memory may be used from any goroutine.
package limit
