// Package limit limits what one identity (one user) may ask of an agent: how many
// requests a second, and how many at once. It exists so that one user's loop does not
// keep another user's requests waiting.
//
// An identity that stays below its limits is never refused because of others. The package
// does not know what a request asks for: the caller chooses which requests are limited.
// Heartbeats, releases, cancels and ends of sessions must never be (design section 9).
//
// [Turns] is for work that needs much processor time. Only a few pieces of such work
// run at once, so that heartbeats find a free processor, and the identities take turns.
// A renewal or a release never waits for a turn.
//
// [Memory] limits the bytes of each identity's unfinished requests and unread answers.
//
// The package starts no goroutine. A [Limiter], a Turns and a Memory may be used from any
// goroutine.
package limit
