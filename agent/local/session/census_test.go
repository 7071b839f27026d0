package session

// checkCounts compares the counts that sessions keep with their entries. Every test of a side calls it at each step.
func (s *side) checkCounts() {
	s.t.Helper()
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for _, x := range s.h.sessions {
		if len(x.entries) > 100 {
			continue // tests of large sessions have too many steps
		}
		holds, waits := 0, 0
		for _, e := range x.entries {
			if e.inUse() {
				holds++
			} else if e.position > 0 && !e.held() && !e.lost {
				waits++
			}
		}
		if x.counts[countedAsHold] != holds || x.counts[countedAsWait] != waits {
			s.t.Errorf("the session counts %d holds and %d waits, but has %d and %d", x.counts[countedAsHold], x.counts[countedAsWait], holds, waits)
		}
	}
}
