package watch

// sleeper is a call of changeLog.After that waits for a change of a lock with one of its prefixes.
type sleeper struct {
	prefixes []string
	woken    chan struct{}
	// passed is set before woken is closed. No change up to it was for this sleeper.
	passed Position
}

// sleepers finds the sleepers of a lock in a time that does not depend on the number of others.
// The zero value is empty.
type sleepers struct {
	byPrefix map[string]map[*sleeper]struct{}
	lengths  []int // lengths[n] counts the keys of byPrefix that have n bytes
}

// add returns a new sleeper. Without prefixes, every change wakes it.
func (all *sleepers) add(prefixes []string) *sleeper {
	if len(prefixes) == 0 {
		prefixes = []string{""}
	}
	if all.byPrefix == nil {
		all.byPrefix = map[string]map[*sleeper]struct{}{}
	}
	s := &sleeper{prefixes: prefixes, woken: make(chan struct{})}
	for _, p := range prefixes {
		if all.byPrefix[p] == nil {
			all.byPrefix[p] = map[*sleeper]struct{}{}
			for len(all.lengths) <= len(p) {
				all.lengths = append(all.lengths, 0)
			}
			all.lengths[len(p)]++
		}
		all.byPrefix[p][s] = struct{}{}
	}
	return s
}

// wake wakes and removes s, unless it was woken before.
func (all *sleepers) wake(s *sleeper, passed Position) {
	if s.prefixes == nil {
		return
	}
	for _, p := range s.prefixes {
		if same := all.byPrefix[p]; same != nil { // nil if s has this prefix twice
			if delete(same, s); len(same) == 0 {
				delete(all.byPrefix, p)
				all.lengths[len(p)]--
			}
		}
	}
	s.prefixes, s.passed = nil, passed
	close(s.woken)
}

// wakeFor wakes the sleepers that have a prefix of lock.
func (all *sleepers) wakeFor(lock string, passed Position) {
	for n := range min(len(lock)+1, len(all.lengths)) {
		if all.lengths[n] > 0 {
			for s := range all.byPrefix[lock[:n]] {
				all.wake(s, passed)
			}
		}
	}
}

func (all *sleepers) wakeAll(passed Position) {
	for _, same := range all.byPrefix {
		for s := range same {
			all.wake(s, passed)
		}
	}
}
