package session

import "slices"

// olderLocks has the holds and waits that were asked for before the drain began to refuse. Requests outside a
// drain do not pay for its upkeep: it is filled when the drain begins, and what has ended is removed when a
// search meets it. The Host's mutex guards it.
type olderLocks struct {
	entries map[*session]map[*entry]struct{}
	// sessions finds those sessions by their processes, so that a refusal costs the same however many there are.
	sessions map[processName]map[*session]struct{}
}

// processName is one way to recognize a process: by its PID and start time, or by its pidfd's inode or keyHash.
type processName struct {
	visible Ancestor
	unique  uint64
}

// namesOf returns the names of a process. One that cannot be recognized has none.
func namesOf(peer Peer, keyHash uint64) (names []processName) {
	c := peer.Process()
	if c.GetPid() != 0 && c.GetStartTicks() != 0 {
		names = append(names, processName{visible: Ancestor{c.Pid, c.StartTicks}})
	}
	for _, unique := range []uint64{c.GetPidfdInode(), keyHash} {
		if unique != 0 {
			names = append(names, processName{unique: unique})
		}
	}
	return names
}

// newOlderLocks counts all holds and waits of these sessions as older.
func newOlderLocks(sessions map[ID]*session) *olderLocks {
	o := &olderLocks{
		entries:  make(map[*session]map[*entry]struct{}),
		sessions: make(map[processName]map[*session]struct{}),
	}
	for _, s := range sessions {
		for _, e := range s.entries {
			o.add(s, e)
		}
	}
	return o
}

func (o *olderLocks) add(s *session, e *entry) {
	if o.entries[s] == nil {
		o.entries[s] = make(map[*entry]struct{})
		for _, p := range s.processes() {
			o.addProcess(s, p)
		}
	}
	o.entries[s][e] = struct{}{}
}

func (o *olderLocks) addProcess(s *session, p *process) {
	for _, name := range namesOf(p.peer, p.keyHash) {
		if o.sessions[name] == nil {
			o.sessions[name] = make(map[*session]struct{})
		}
		o.sessions[name][s] = struct{}{}
	}
}

func (o *olderLocks) has(s *session, e *entry) bool {
	_, ok := o.entries[s][e]
	return ok
}

// heldIn reports whether the application of s still works under an older lock. The caller has read the clock.
func (o *olderLocks) heldIn(s *session) bool {
	if s.host.sessions[s.id] != s || s.closed {
		delete(o.entries, s)
	}
	for e := range o.entries[s] {
		switch {
		case s.entries[e.seq] != e:
			delete(o.entries[s], e)
		case e.inUse() && !e.revoked && !e.givenBack() && s.host.now < s.lease.deadlineOf(e):
			return true
		}
	}
	if len(o.entries[s]) == 0 {
		delete(o.entries, s)
	}
	return false
}

// heldBy reports whether a living process with this name has opened or joined a session that holds an older lock.
func (o *olderLocks) heldBy(name processName) bool {
	named := func(p *process) bool { return !p.exited && slices.Contains(namesOf(p.peer, p.keyHash), name) }
	for s := range o.sessions[name] {
		if o.heldIn(s) && slices.ContainsFunc(s.processes(), named) {
			return true
		}
		if o.entries[s] == nil {
			delete(o.sessions[name], s)
		}
	}
	return false
}
