// Package backup reads and writes the files of "raftlock snapshot". A backup is a snapshot
// of the state machine, as Raft's servers store them too. So this is the only package of
// the command-line tool that knows package fsm: a backup can be inspected on any host,
// without an agent.
//
// A file either is a whole backup, or it does not exist: Save writes to a temporary file
// and renames it. The package starts no goroutine.
package backup
