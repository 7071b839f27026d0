// Package sim runs a whole cluster in one process, on virtual time. It has hosts
// with their own clocks, a network and disks in memory, methods that inject faults, a
// history, and checkers. With it, the agent that we ship can go through years of
// partitions, crashes, pauses and slow disks in minutes.
//
// A [World] lives in a testing/synctest bubble and owns [Host]s. Each host offers a raft
// transport, a link.Network, a [Disk], a clock and local streams. The agent on that host
// is built on these.
//
// # What you can rely on
//
//   - The network is exactly as bad as the test asks for. Messages of one connection
//     arrive in order, or the connection breaks. A datagram (a raft RPC or a question)
//     arrives at most once, unless the test asks for repeats.
//   - After a crash, the old incarnation of a host has no effect on anything, even if its
//     goroutines still run: its disk handles and transports are dead.
//   - A crash keeps every write that was acknowledged. Of a write that was in flight it
//     keeps nothing, a prefix or everything.
//   - Every message has a number and a stable name ([Frame.Key]). A hook can drop it, or
//     crash a host at that moment ([World.OnFrame]).
//   - Nothing of the world runs after [World.Close].
//
// # What you cannot rely on
//
//   - Exact replay in an ordinary test. The same seed gives the same schedule of faults,
//     and the same delays and losses on each directed link, but goroutines can run in
//     another order. "make replay" repeats a run event by event. It uses a Go runtime
//     that is changed for this (package replay).
//   - Pauses that stop computation. While a host is paused, its messages and disk writes
//     are held back and its lease clock runs, but its goroutines continue to run.
//   - Faults within a message: messages are never cut in the middle, and none are encoded.
//     Other tests cover that.
//
// # Schedules
//
// [RunSchedule] lets applications compete for a few locks while it injects faults. The
// seed decides which faults, and also which of these the run must show:
//
//   - Nothing wrong happens, whatever breaks.
//   - Nothing wrong happens, and once a majority has healed for good, it serves
//     everybody, although the other hosts stay broken.
//   - Tokens keep their promise even if clocks run outside of the bounds that leases need.
//   - Tokens and terms are new even if restored disks lose entries.
//
// These tests run other schedules, as in "go test ./tests/sim -run TestLife":
//
//   - TestSchedules with RAFTLOCK_FAR=1 has round trips of 12 to 75 ms, so that several entries are in
//     flight.
//   - The tests that match MayFail kill a voter whenever status says that one may fail.
//   - The tests that match ALiar have a tenant that sends wrong frames. RAFTLOCK_LIARS=100 runs more
//     schedules.
//   - TestRefresh replaces all hosts, as an autoscaling group does.
//   - TestLife runs for a long time, with minutes between faults.
//
// # Goroutines
//
// One goroutine of the world delivers all messages. The world starts another one for each
// served link ([link.Handler].Link), and for questions, heartbeat handlers and restarts,
// because these may take time. World.Close waits for all of them.
//
// # Locks
//
// One mutex, World.mu, guards hosts, network, streams, disks and history. Two rules:
//
//   - Never hold it while waiting in virtual time: that would hang the bubble.
//   - Never call foreign code while holding it: no hooks, no handlers, no cancel functions
//     of contexts, no methods of testing.TB.
//
// Clocks can be read without it.
package sim
