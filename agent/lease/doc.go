// Package lease keeps the leader deadlines. For each session it tracks the time before which the
// leader must not expire it (design section 5), and it finds the sessions whose deadline has
// passed, oldest first.
//
// The package does no input or output. It knows neither Raft nor the network, starts
// no goroutine and reads no clock. Every time in it is a reading of the leader's own
// clock (CLOCK_BOOTTIME in production), which the caller passes in.
//
// A Table belongs to one leadership. It starts empty, and is dropped when the leader steps down.
//
// # What it promises
//
//   - A session's deadline is 1.01 TTL after the leader received its last renewal (the "base"). The
//     deadline moves earlier only when the TTL is reduced. That is safe, because the holder lowers
//     its own deadline before it asks for the change. If clock readings from different goroutines
//     arrive out of order, the later time wins.
//   - A heartbeat renews only the sessions registered on its link with Confirm, minus those that it
//     lists as exceptions.
//   - After BeginEnd, no heartbeat renews a session until the caller calls CancelEnd or the session
//     is resumed. A renewal in the log does, and the end must then be withdrawn.
//   - The cost does not depend on the number of sessions, except for the logarithmic cost of each
//     heap operation. A heartbeat takes O(1 + its own exceptions + the exceptions of the last
//     heartbeat + newly confirmed sessions) such steps. The end of a link takes O(1). Finding k
//     expired sessions takes O(k log k).
//
// # What it does not promise
//
// A session past its deadline has not necessarily ended: only the log ends sessions. Expired only
// finds candidates. To end one, the caller has to do this:
//
//  1. Confirm that it still leads.
//  2. Call Expired again, and BeginEnd for each session found.
//  3. Propose the end.
//  4. Call MayEnd when the proposal leaves the queue.
//
// A Table is not safe for concurrent use. Its owner must hold one lock around all
// calls.
package lease
