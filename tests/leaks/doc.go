// Package leaks checks that clients and agents do not grow with the number of calls. All clients use
// one real cluster at the same time, and repeat every way in which a call can end, each time with new
// lock names. After a warm-up, nothing that is measured may rise by more than a fixed allowance. So a
// longer run finds smaller leaks: the default finds 2 KB for each lock, and a run of "make release-check STEPS=limits"
// with 50,000 locks for each client finds 21 bytes.
//
// size_test.go uses the same workers to check that CPU time grows no faster than the number of locks.
//
// The adapter for client-go is not covered, because a process leads through it only once.
//
// # Workers
//
// A worker is a program that calls one client. Those for Node.js and Java are among their clients'
// tests. It reads commands from standard input, and answers each with one line: "ok", perhaps with a
// result, or "failed" with a cause.
//
//	use SOCKET TTL_MS      Later calls use the client with these settings. It is created once, and kept.
//	measure                Collect garbage. The result is a JSON object, such as {"heap": 9, "threads": 2}.
//	WAY PREFIX LANES EACH  LANES threads or tasks make EACH calls each, on the locks PREFIX0, PREFIX1 ...
//
// A call fails unless it ends as its way says. Every worker has these ways, and the table of clients
// lists further ones, such as its adapters.
//
//	granted    Take the lock with a maximum time, and release it.
//	refused    Try the lock, and find it taken.
//	timeout    Wait for the lock until a short timeout passes.
//	cancelled  Wait for the lock, and be cancelled, interrupted or stopped.
//	hold       Take the lock, and keep the handle.
//	revoked    Wait until that handle is revoked. Release it.
//	lost       Wait until that handle is lost. Release it.
//	overdue    Lead with a short maximum time, until the work is told. Then stop the election.
//	failing    Lead with work that fails, which ends the election.
//	elect      Start an election that runs term after term. If it ever ends, exit.
//	closed     Create a client, take the lock, and close the client.
//	read       Ask who holds the lock.
//	release    Release the handle of "hold" or "share".
//	queue      Like granted, but the lock is PREFIX without its last character, which must be a slash.
//	share      Like hold, but share that lock.
package leaks
