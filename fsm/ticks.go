package fsm

import "github.com/raftlock/raftlock/fsm/command"

// Ticks are periodic log entries from which a new leader learns how much time has passed (design
// section 5). The leader logs them while any plain session or minimum hold time exists. Plain
// renewals and grants with a minimum hold time store the tick count, which later gives a lower
// limit for their age.

// ticksUncounted is how many ticks after a command are ignored when computing its age, because they
// prove no elapsed time. The first tick may have been proposed before the command was applied, and
// the second may follow immediately.
const ticksUncounted = 2

// ticksCountedMax caps the tick count in an age, to prevent overflow. It exceeds any lease or
// minimum hold time.
const ticksCountedMax = 2 * command.MinimumNanosMax / command.TickNanos

// NeedsTicks reports whether the leader has to log ticks now.
func (s *State) NeedsTicks() bool {
	return s.version >= command.VersionTicks && s.plains+s.timed > 0
}

// LeaseAgeNanos returns a lower limit for the time since a plain session was last renewed. It
// returns 0 for any other session, because heartbeats are not in the log.
func (s *State) LeaseAgeNanos(id ID) uint64 {
	sess := s.session(id)
	if sess == nil || sess.plain == nil {
		return 0
	}
	return s.ageNanos(max(sess.renewedAt, s.allRenewedAt))
}

// ageNanos returns a lower limit for the time since the tick counter had the value stored.
func (h *header) ageNanos(stored uint64) uint64 {
	ticks := h.ticks - stored
	ticks -= min(ticks, ticksUncounted)
	return min(ticks, ticksCountedMax) * command.TickNanos
}

// renewAll makes every plain session count as renewed now. A recovery needs this, because the lost
// tail of the log may contain a renewal on which a holder relies. Minimum hold times keep
// their age.
func (h *header) renewAll() { h.allRenewedAt = h.ticks }
