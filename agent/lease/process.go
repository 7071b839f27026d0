package lease

import "time"

// Process is the leader's view of whether a session's process is alive. The values equal
// raftlock.v1.Process's.
type Process uint8

const (
	// ProcessUnknown: the session is unknown, or belongs to a plain lock and has no process.
	ProcessUnknown Process = iota
	// ProcessRunning: the agent's heartbeats are renewing the session.
	ProcessRunning
	// ProcessSilent: the agent's last heartbeat left the session out, because its process does not
	// answer the agent.
	ProcessSilent
	// ProcessUnreachable: the agent has no link, or sends no heartbeats.
	ProcessUnreachable
)

// Process returns what the leader knows about the process of a session.
func (t *Table) Process(id ID, now time.Duration) Process {
	s := t.sessions[id]
	switch {
	case s == nil || s.incarnation == 0:
		return ProcessUnknown
	case s.ending || s.group != nil && s.group.gone:
		return ProcessUnreachable
	case s.group != nil && s.group.heartbeats > 0 && s.excepted == s.group.heartbeats:
		return ProcessSilent
	case s.deadline()-t.toStored(now) < s.ttl/2:
		// Less than half the TTL is left, so the agent has missed several heartbeats.
		return ProcessUnreachable
	}
	return ProcessRunning
}
