// Package limit limits what one identity (one user) may ask of an agent: its request rate, and its
// requests in flight. It exists so that one user's loop does not keep another user's requests
// waiting.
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
// The package starts no goroutine. A [Limiter], a Turns and a Memory may be used from any
// goroutine.
package limit
