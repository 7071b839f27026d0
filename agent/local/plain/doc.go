// Package plain sends requests that belong to no session: lock requests from callers such as curl,
// reads, and the agent's own commands.
//
// A [Client] resends each request on every new link until it is answered. These requests have no
// sequence number for deduplication, so their commands must be idempotent.
//
//   - call.go begins, limits and ends requests. send.go sends and resends them, and handles their answers.
//   - acquire.go has acquires, which may wait. Each wait has a short lease, which the agent renews
//     until the lock is granted or the caller gives up (design section 6 and decision 0015).
//   - names.go gives each acquire and each wait its id in the Raft log, and cancel.go cancels waits.
//   - release.go keeps a release whose caller has gone from ending a later hold.
//   - holds.go lists the holds that were acquired or renewed here, for which a drain waits. track.go fills that list.
//
// From cluster version 5, a release with the token of an exclusive hold or a permit cannot end a later
// hold, and is not dropped. The rest of this comment is about other releases.
//
// A late release cannot end a later hold if both requests come directly to this agent's Unix socket,
// and the caller has closed the release's connection first. It is also enough that the release call of
// the Go or Python SDK has ended, if the same client goes on. Nothing protects a gRPC client that only
// cancels the call, or a caller that repeats the release after its next acquire. A tenant's sidecar
// needs a restart after its cluster was restored from a backup.
//
// A release whose caller has gone is dropped unless the agent can rule out a later hold. It may fail to
// do so in these cases:
//
//   - The lock was renewed or is shared, or the release has no token, and new connections came faster
//     than the agent accepted them while it answered the last acquire or renewal.
//   - The release has no token, and this agent has not acquired or renewed the lock since it started.
//   - The agent has just started or found a new leader.
//
// Goroutines: one for each cancel in flight; Close waits for them. The Client's mutex guards all
// state, and is never held while blocking. Package uplink gives the lock order.
package plain
