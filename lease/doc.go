// Package lease keeps the leader deadlines. For each session it knows until when the leader has
// promised to keep the session alive (design section 5), and it finds the sessions whose deadline
// has passed, oldest first.
//
// The package does no input or output. It knows neither Raft nor the network, starts
// no goroutine and reads no clock. Every time in it is a reading of the leader's own
// clock (CLOCK_BOOTTIME in production), which the caller passes in.
//
// A Table belongs to one leadership. It is made empty when the leadership is
// established, and dropped when the leader is deposed. It is never carried into
// another leadership.
//
// # What it promises
//
//   - A session's deadline is 1.01 TTL after its base, the time when the leader last received a
//     renewal for it. The deadline never moves back, with one exception: it may move back when a
//     session changes to a smaller TTL. That is safe, because the holder lowers its own deadline
//     before it asks for the change. If clock readings arrive out of order (two links have two
//     readers), the later reading counts.
//   - A heartbeat renews the sessions that were confirmed on its link, except those in its list of
//     exceptions. It renews no others.
//   - Nothing renews a session that is ending, until the caller says that its end is known not to
//     have been logged.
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
//  4. When the proposal's turn has come, ask MayEnd.
//
// A Table is not safe for concurrent use. Its owner must hold one lock around all
// calls.
package lease
