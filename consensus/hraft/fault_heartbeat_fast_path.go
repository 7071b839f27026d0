package hraft

import "github.com/hashicorp/raft"

// The fault (hashicorp/raft#695, open): a deposed leader can store a client's entry under
// its successor's term, and then the state machines differ for ever.
//
// When: the library's transport answers heartbeats on a goroutine of its own, the "fast
// path", and not on raft's main loop. A heartbeat of the successor may raise the term
// there just when the main loop of the old leader is about to append an entry. But only
// the main loop may call appendEntries.
//
// The repair: the transport never gets the handler of the fast path, so heartbeats take
// the same way as all other messages. Only while a follower writes entries does the
// transport answer them, without the library (busy_follower.go).
//
// Test: TestHeartbeatsTakeTheSlowPath.

// SetHeartbeatHandler drops raft's handler for heartbeats.
func (transport) SetHeartbeatHandler(func(raft.RPC)) {}
