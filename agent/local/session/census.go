package session

// Census says how many sessions, waits and holds an agent has now.
type Census struct {
	// Sessions counts attached sessions, Waits queued acquires, and Holds the holds whose deadline
	// has not passed.
	Sessions, Waits, Holds int
}

// Census counts what the applications have. Probes and scrapes call it, and heartbeats wait
// meanwhile. So it looks at a session's locks only if one may have expired since the last tick.
func (h *Host) Census() Census {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.census()
}

// Count is like Census, but also counts the sessions that the cluster has not accepted yet.
func (h *Host) Count() (sessions, holds, waits int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.census()
	return len(h.sessions), c.Holds, c.Waits
}

func (h *Host) census() (c Census) {
	now := h.cfg.Clock()
	for _, s := range h.sessions {
		if s.attachment.wasAccepted() {
			c.Sessions++
		}
		c.Waits += s.counts[countedAsWait]
		c.Holds += s.counts[countedAsHold]
		if !s.lease.mayHaveExpired(now) {
			continue
		}
		for _, e := range s.entries { // the next tick will mark these as lost
			if e.inUse() && now >= s.lease.deadlineOf(e) {
				c.Holds--
			}
		}
	}
	return c
}

// countedAs says in which of its session's counts an entry is.
type countedAs uint8

const (
	notCounted countedAs = iota
	countedAsWait
	countedAsHold
)

// count moves e to the right count. Call it after e was queued, granted, reported, lost or dropped.
func (s *session) count(e *entry) {
	s.counts[e.countedAs]--
	switch {
	case e.lost || s.entries[e.seq] != e:
		e.countedAs = notCounted
	case e.reported():
		e.countedAs = countedAsHold
	case !e.held() && e.position > 0:
		e.countedAs = countedAsWait
	default:
		e.countedAs = notCounted
	}
	s.counts[e.countedAs]++
}
