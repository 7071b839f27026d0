package lease

import "time"

// Process says whether the process of a session lives, as far as the leader knows. The numbers
// are those of raftlock.v1.Process.
type Process uint8

const (
	// ProcessUnknown: the session is plain, or unknown.
	ProcessUnknown Process = iota
	// ProcessRunning: the heartbeats of the session's agent renew it.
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
		// Agents renew a session much more often than that.
		return ProcessUnreachable
	}
	return ProcessRunning
}
