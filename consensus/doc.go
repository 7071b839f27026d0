// Package consensus has our rules for replicating the lock state machine: when proposals
// become an entry of the log, how a leader proves that it still leads, whose votes count,
// and when a leader must give up. Package consensus/hraft runs the Raft library under
// these rules, and repairs its faults. The caller hands in the transport, the stores and
// the wall clock.
//
// It promises:
//
//   - Every proposal is answered exactly once: with its result, with ErrNotLeading (it
//     was certainly not applied), or with ErrUnknown.
//   - An entry proposed in one term has no effect if it is appended in another (design section 4,
//     I8). The entry carries the proposer's term, and the state machine compares it with the log's.
//   - Confirm succeeds only if a majority of the voters, asked after the call, were still
//     in this leadership's term (design section 5).
//   - After the first failed write to a store, nothing more is written (design section
//     8).
//   - Close ends all goroutines that this package or the library started.
//
// It does not promise that a leader knows at once that it has lost its leadership. It
// also promises nothing about leases, about sessions, or about which client may ask for
// what: see the packages lease, fsm and agent.
//
// Where to look:
//
//   - A proposal waits in its Leadership's queue (leadership.go). lead (lead.go) takes a batch from
//     the queue and commits it as one log entry (apply.go). This is called a round (round.go).
//   - Leadership.Confirm asks the voters whether this node still leads (confirm.go).
//   - Voters measure their round trips (peers.go), and timeouts allow for those (distance.go).
//   - README.md follows one election through its files. verdict.go decides whether a vote counts.
//   - Rounds overlap if the voters are far apart (far.go).
//   - A leader that cannot commit steps down (giveup.go).
//   - A leadership changes the list of members (members.go), and knows which of them answer
//     and follow (contacts.go).
//   - A voter must verify its log after each start, because its disk may have been restored from a
//     backup (verification.go, which names the other files about this).
//
// Goroutines: Node owns them all. Close ends them and waits for them, except for drain,
// which ends by itself right after raft. These run as long as the node:
//
//   - drain reads raft's notifications, because raft's main loop blocks while they are
//     unread.
//   - lead runs one leadership after another, and is the only goroutine that calls
//     Leader.
//   - noteApplied records once a second how far the log was applied.
//   - replaceSilent starts an election if the leader has been silent for too long.
//   - finishOwnRemoval starts an election if this server's removal blocks all others.
//   - postponeElections adapts Raft's timer to the distance.
//   - watchPeers keeps one more goroutine for each other voter, which measures the round trip to it.
//
// Others run for a short time: one that waits for a raft future, one that starts confirm rounds
// while a caller waits for one, one for each round that overlaps others, one for each ballot, one for
// each voter that is being asked, and those that run a blocking call which needs a timeout. All remaining goroutines
// belong to package hraft or to the library.
//
// Among near voters, one round is in flight at a time, and among far ones up to four (flight.go).
// Proposals that arrive meanwhile share the next round, which starts as soon as it may, unless all
// of them are acquires that would have to wait anyway (patience.go).
//
// Lock order: machine.mu, then Leadership.mu. The package holds neither of them while it
// delivers an answer, asks a voter or waits for raft.
package consensus
