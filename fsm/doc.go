// Package fsm is the lock state machine: a pure function of the log. Every replica that applies the
// same entries at the same indexes gets the same state, the same answers and the same events. The
// package uses no clock, no network and no disk, so RaftLock's guarantees can be stated, tested and
// fuzzed here.
//
// The state machine keeps the invariants I1 to I8 of the design (DESIGN.md section 4).
// State.Check verifies them as far as a single state can show them; tests and simulations call it
// after every command. Input never causes a panic: an unreadable entry is skipped (it is "void"),
// and a command that cannot be carried out is answered with a refusal. Only a broken invariant
// panics, because going on would copy the damage into snapshots.
//
// The state machine does not guarantee liveness. It has no clock, so a session ends only when a
// command ends it. It does not authenticate either: the leader decides who may propose commands for
// a session. Only secrets, attachments and tokens are checked here, because only the log knows
// their current values.
//
// # Shape
//
// A client gives each request a sequence number ("sequence"). It acknowledges the answers that it
// has received, as TCP does: cumulatively up to the ack mark, and selectively above it. For each
// sequence that still matters, the state keeps one request: a wait, a hold, an ended ("gone")
// acquire, a cached answer, or a selective acknowledgement. An attachment is a number that
// identifies a session's binding to an agent; each open and resume assigns a new one.
//
// Sessions and requests are the state. Locks, queues and counts are indexes that follow from them,
// and Restore builds them again. Sessions, requests, locks and queues are in ordered trees. The
// trees are copy-on-write, so a View and its snapshot never block Apply. A request is never
// changed. A session is copied before its first change after a view was taken.
//
// # Threads
//
// The package starts no goroutine and takes no lock. Only one goroutine at a time may
// use a State, and this includes calls of its method View. The View that it returns may
// be used by any number of goroutines, for as long as they like.
package fsm
