// Package plain sends requests that belong to no session: lock requests from callers such as curl,
// reads, and the agent's own commands.
//
// A [Client] resends each request on every new link until it is answered. These requests have no
// sequence number for deduplication, so their commands must be idempotent.
//
//   - call.go sends, answers and limits requests.
//   - acquire.go has acquires, which may wait. Each wait has a short lease, which the agent renews
//     until the lock is granted or the caller gives up (design section 6 and decision 0015).
//   - names.go gives each wait its id in the Raft log, and cancel.go cancels waits.
//   - release.go keeps a release whose caller has gone from ending a later hold.
//
// Goroutines: one for each cancel in flight; Close waits for them. The Client's mutex guards all
// state, and is never held while blocking. Package uplink gives the lock order.
package plain
