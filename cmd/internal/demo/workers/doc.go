// Package workers has the programs that compete for a lock in a demo, and the logbook into which
// they write.
//
// Each worker is a process of its own, on the "host" of one agent: it knows only that agent's
// socket. It takes the lock, shows its token to the logbook, works for some seconds, writes to the
// logbook, and releases the lock. Like most programs, it does not recheck the lock before it writes,
// so a paused worker writes after its lease has expired. The logbook has seen the next holder's token
// by then, and refuses the write. While the story speaks of a holder, that one keeps the lock after its write.
//
// Some workers are written in Go, with the SDK. The others are written in Python, and need only
// the standard library: they use the agent's JSON interface.
//
// [Pool] has a goroutine for each worker, and those of net/http for the logbook. Close ends them.
package workers
