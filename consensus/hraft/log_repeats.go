package hraft

import "time"

// repeatsEvery is how often the same line about the same peer is logged: a voter that is down for a
// day must not fill the disk.
const repeatsEvery = time.Minute

// repeating lists the messages to rate-limit. raft repeats them while a peer is unreachable, or
// while a removed peer keeps running. Messages about this
// server's terms, votes and elections are always logged.
var repeating = map[string]bool{
	"failed to appendEntries to":     true,
	"failed to heartbeat to":         true,
	"failed to install snapshot":     true,
	"failed to make requestVote RPC": true,
	"failed to send snapshot to":     true,

	"rejecting pre-vote request since node is not in configuration": true,
}
