package watch

import "github.com/raftlock/raftlock/fsm"

// follower gets the changes of each applied entry. It must not block, or keep the slice.
type follower func(index uint64, unixNanos int64, changes []fsm.Change)

// Follow calls f for each entry that is applied until stop is called. f runs with the state
// machine's mutex held, so it must not block.
func (r *Replica) Follow(f func(index uint64, changes []fsm.Change)) (stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.follow(func(index uint64, _ int64, changes []fsm.Change) { f(index, changes) })
}

func (r *Replica) follow(f follower) (stop func()) {
	r.followers[&f] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.followers, &f)
	}
}

// Only returns a Replica that has the past and future changes of some locks, until stop is called.
// Changes of other locks neither wake its watchers nor push their changes out. It numbers the changes
// within an entry anew, in the same way on every member. It does not follow a restore, which no leader does.
func (r *Replica) Only(has func(lock string) bool) (part *Replica, stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	part = NewReplica()
	part.isPart = true
	add := func(index uint64, unixNanos int64, changes []fsm.Change) {
		var own []fsm.Change
		for _, c := range changes {
			if has(c.Lock) {
				own = append(own, c)
			}
		}
		part.add(index, unixNanos, own)
	}

	r.log.mu.Lock()
	from, since := r.log.from, r.log.since
	if from.Number > 0 { // the first changes of this entry are gone, so the others cannot be numbered
		from = Position{Index: from.Index + 1}
	}
	var past []placed[fsm.Change]
	for i := r.log.firstAfter(from); i < len(r.log.changes); i++ {
		past = append(past, r.log.at(i))
	}
	r.log.mu.Unlock()
	part.log.Restart(from)
	part.log.since = since
	part.applied.Store(from.Index) // or add would take the oldest change for a recovered cluster's first entry
	var entry []fsm.Change
	for i, c := range past {
		if entry = append(entry, c.change); i+1 == len(past) || past[i+1].at.Index != c.at.Index {
			add(c.at.Index, c.time, entry)
			entry = entry[:0]
		}
	}
	part.applied.Store(r.applied.Load())
	return part, r.follow(add)
}
