package fsm

import "github.com/raftlock/raftlock/fsm/command"

// Ticks carry time from one leader to the next (design section 5). The leader logs them while a
// plain session or a minimum time exists. Each plain renewal and each grant with a minimum time
// stores the tick counter, which gives a new leader a lower limit for their age.

// ticksUncounted is how many ticks after a command say nothing about its age. The first may have
// been proposed before the command was applied, and the second may follow the first at once.
const ticksUncounted = 2

// ticksCountedMax is more ticks than any lease or minimum time lasts. It keeps ages from overflowing.
const ticksCountedMax = 2 * command.TTLNanosMax / command.TickNanos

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

// ageNanos returns a lower limit for the time since a command that stored this counter.
func (h *header) ageNanos(stored uint64) uint64 {
	ticks := h.ticks - stored
	ticks -= min(ticks, ticksUncounted)
	return min(ticks, ticksCountedMax) * command.TickNanos
}

// renewAll makes every plain session count as renewed now. It is for a state that may have lost
// the end of its log, and so a renewal on which a holder relies. Minimum times keep their age,
// because nothing renews them.
func (h *header) renewAll() { h.allRenewedAt = h.ticks }
