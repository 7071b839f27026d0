package hraft

import (
	"errors"
	"net"

	"github.com/hashicorp/raft"
)

// ordinary reports whether a line of raft is about everyday life, although raft calls it a warning or an
// error: a server stops, the leader changes, or a server catches up.
func ordinary(msg string, args []any) bool {
	err := errorOf(args)
	switch msg {
	case "peer has newer term, stopping replication", "appendEntries rejected, sending older logs",
		"no known peers, aborting election", "not part of stable configuration, aborting election":
		return true
	case "failed to get log":
		// The leader sends older entries or a snapshot instead. If raft cannot do without the entry, it
		// panics or does not start.
		return errors.Is(err, raft.ErrLogNotFound)
	case "failed to decode incoming command", "failed to flush response":
		return wasClosed(err) || errors.Is(err, raft.ErrTransportShutdown)
	case "failed to append to logs":
		return errors.Is(err, errLogFull)
	case "failed to accept connection":
		return errors.Is(err, net.ErrClosed)
	case "failed to take snapshot":
		return errors.Is(err, raft.ErrRaftShutdown)
	case "failed to copy snapshot":
		return wasClosed(err)
	}
	return false
}

// aboutPipeline reports whether a line says that a pipeline begins or ends, or that an append has
// overtaken the one before it. Under load that can happen many times a second. If a follower has a real
// fault or lacks entries, the leader logs it.
func aboutPipeline(msg string, args []any) bool {
	if msg == "failed to get previous log" {
		return errors.Is(errorOf(args), raft.ErrLogNotFound)
	}
	return msg == "pipelining replication" || msg == "aborting pipeline replication" || msg == "failed to pipeline appendEntries"
}

// snapshotSkipped reports whether a line says that a snapshot was not needed, or was postponed because
// the disk refuses files (space_probe.go). The latter repeats at each attempt, and has its own warning.
func snapshotSkipped(msg string, args []any) bool {
	return msg == "failed to take snapshot" && errors.Is(errorOf(args), raft.ErrNothingNewToSnapshot)
}

// errorOf returns the error in a line's attributes, or nil.
func errorOf(args []any) error {
	for _, a := range args {
		if err, ok := a.(error); ok {
			return err
		}
	}
	return nil
}
