package fsm

// Counts says how much the state has of what applications can leave behind.
type Counts struct {
	// Locks is the number of locks that are held or kept, and Waits that of the waits for them.
	Locks, Waits int
	// Plain counts each owner that holds a lock without a session, or waits for it, once for that lock.
	Plain int
	// Kept is the number of ended holds whose minimum time is not over.
	Kept int
}

// Counts takes logarithmic time, so it may be called for every status request.
func (s *State) Counts() Counts {
	afterKept := &request{session: ID{len(ID{}) - 1: 1}} // keptBy is the lowest id
	return Counts{Locks: s.locks.Len(), Waits: s.queue.Len(), Plain: s.plains, Kept: rankIn(s.requests, afterKept, requestLess)}
}

// Arrivals returns the arrival number of the newest wait. See Wait.Arrival.
func (s *State) Arrivals() uint64 { return s.order }
