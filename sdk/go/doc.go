// Package raftlock is the Go client of a RaftLock agent. A lock is free
// milliseconds after its holder dies, and every grant has a fencing token.
//
//	client, err := raftlock.NewClient()
//	...
//	defer client.Close()
//	err = client.Do(ctx, "nightly-report", func(ctx context.Context, lock *raftlock.Lock) error {
//		token, err := lock.Token() // send it with every write; the store refuses lower ones
//		...
//	})
//
// Most programs need only these:
//
//   - [NewClient] returns a client, which renews its locks until [Client.Close]. Keep one for the life of the process.
//   - [Client.Do] waits for a lock, and holds it while your function runs. The function's context ends with
//     yours, and when the lock is lost. [Client.TryDo] skips the function if the lock is taken.
//   - [Lock.Token] returns the fencing token, or [ErrLost] if the lock is lost.
//   - [WithWaitAtMost] limits the wait. The call then fails with [ErrBusy] or [ErrUnavailable].
//   - [Client.Lock] and [Client.TryLock] return a handle, for work that does not fit into one function.
//     [Lock.Unlock] releases it, and reports a loss.
//   - [WithSocket] says where the agent is, and [WithTTL] how long a lock lasts without a renewal.
//
// The rest is for other kinds of locks, for looking at locks and the cluster, and for locks that
// you renew yourself ([Client.Acquire]). For leader election, use package election.
//
// # Sessions
//
// Locks belong to a session, which ends after an outage or a pause longer than its TTL. A Client
// then opens another. Client.Session returns a session that is not replaced, for programs that need
// a second TTL or a Pass.
//
// # What it promises
//
// If a Lock says that it is valid, the lock was held at that moment. Valid, Token
// and Unlock compare the host's clock with the lock's deadline each time they are
// called, and nobody else is granted the lock before that deadline. A lock that was
// lost stays lost: to go on, call Client.Lock again, which returns a new Lock with
// a new token.
//
// A request is applied at most once, even if the connection breaks and the request
// is sent again. If the context of a call ends, nothing is left behind: the wait or
// the grant is undone, and the SDK repeats that until the cluster confirms it.
//
// This package and those below it copy every string, slice and map that they keep after a call, so
// you can pass memory that is reused afterwards, such as the strings of a request in Fiber.
//
// # What it does not promise
//
// A write that was already on its way to another system when the deadline passed
// cannot be recalled. Only the token protects such a write, if that system checks
// it.
//
// Lock.Lost, Lock.Revoked and Lock.Context may report a loss late, because they depend on goroutine
// scheduling. Valid and Token are never late. A process that is paused learns of a loss when it
// runs again.
//
// Two calls of Lock for the same name wait for each other, even in one session. LockAgain is
// for functions that call each other under the same lock.
//
// # Exec
//
// Unlock your locks, and close every client and session, before syscall.Exec. The agent sees no exit and keeps
// the sessions, but the new program cannot resume them. Their locks would block everybody, the new program
// included, until the TTL has passed. Child processes (os/exec) need no such care.
//
// # Other kinds of locks
//
// Client.RLock takes a lock that others can share. These options change how a lock is held:
// WithPermits (by several callers, each with a number of its own), WithHoldAtLeast (not free before
// a certain time, for jobs that start on many hosts at once), and WithHoldAtMost (lost after a
// certain time). Client.LockAll takes several locks. Client.Watch reports who acquires and
// releases locks. Package election elects a leader, and docs/kinds.md says when to use what.
//
// # Clocks
//
// Deadlines are readings of CLOCK_BOOTTIME (CLOCK_MONOTONIC_RAW on macOS), which all processes of a
// host share. If
// the process and its agent read different clocks (in a time namespace), opening a
// session fails with ErrClock. So it does on other systems, where only reads and requests without a
// session work.
//
// # Goroutines
//
// A Session has three goroutines, and Close waits for all of them: run (dials, sends, sends
// heartbeats), a reader for the current stream, and watchDeadlines (marks locks as lost when their
// deadline passes). A Member has two: run and a reader. A Client has those of its own session,
// and gRPC's for its shared connection. They end with Client.Close. An election or a call of Do has one
// while it waits or works. If its work outlasts the grace of Close, the session's goroutines and one more go on
// until that work returns. None of these calls your logger: another goroutine does, while there are lines to log.
//
// The SDK calls your logger, your dialer and your tracer provider only while it holds no
// mutex. The functions of WithClock and WithRand may be called with a mutex held, so they must not
// call the SDK.
//
// # Reads, and joining a session
//
// Client.Get, List, Locks and Status read. By default the answer is up to date
// (linearizable), but it may be outdated by the time that you use it. To decide
// whether to write, use a Lock and its token, not a read.
//
// Another process of the same host can join a session with the session's Pass. The
// session then ends at once only when all of its processes are gone.
//
// # Requests without a session
//
// Client.Acquire, Renew and Release are for short-lived programs. The lock
// belongs to an owner, a name that the caller chooses: two processes with the same
// owner share it. If the holder dies, the lock stays held until its TTL has passed. A
// program that runs as long as it holds the lock should use Client.Lock.
//
// # Auditing the lease logic
//
// Holder deadlines, heartbeats, loss and resume are implemented in lease.go, which begins with
// their rules, and in lease_resume.go and lease_ttl.go. sdk/DUTIES.md lists what any SDK must do,
// with the test of each duty.
package raftlock
