// Package backup reads and writes the files of "raftlock snapshot". A backup is a snapshot of the
// state machine, in the format that Raft servers store. This is the only package of the CLI that
// imports fsm, so that a backup can be inspected without an agent.
//
// Saving is atomic: Save writes a temporary file and renames it, so a partial backup never appears.
// The package starts no goroutine.
package backup
