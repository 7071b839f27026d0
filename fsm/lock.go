package fsm

import (
	"sort"
	"strings"

	"github.com/raftlock/raftlock/fsm/command"
)

// lock is a held lock, with its number of waiters. Free locks are not stored: the command that
// frees a lock either grants it to the next waiter (invariant I4) or deletes it.
//
// Nearly all locks are exclusive, and have one hold. Shared and permit holds are stored in the tree
// tables.shares, which this file hides from the rest.
type lock struct {
	name string
	// hold is the one hold of an exclusive lock.
	hold *request
	// shares is how many holds are in tables.shares.
	shares  uint32
	waiters uint32
}

func lockLess(a, b lock) bool { return a.name < b.name }

// free reports whether nobody holds the lock.
func (l lock) free() bool { return l.hold == nil && l.shares == 0 }

// shareLess orders shared and permit holds by lock, then permit number, then session and sequence
// number.
func shareLess(a, b *request) bool {
	if c := strings.Compare(a.lock, b.lock); c != 0 {
		return c < 0
	}
	if a.ex.number != b.ex.number {
		return a.ex.number < b.ex.number
	}
	return requestLess(a, b)
}

// holds lists all holds of a lock: "for hold := range t.holds(l)". The state must not be
// changed meanwhile.
func (t *tables) holds(l lock) func(yield func(*request) bool) {
	return func(yield func(*request) bool) {
		if l.hold != nil {
			yield(l.hold)
			return
		}
		if l.shares > 0 {
			t.shares.Ascend(sharesStart(l.name), func(req *request) bool { return req.lock == l.name && yield(req) })
		}
	}
}

// sharesStart returns a key that sorts before every shared hold of the lock.
func sharesStart(name string) *request { return &request{lock: name, ex: &extras{}} }

// firstHold returns one of the holds of a lock, or nil if the lock is free.
func (t *tables) firstHold(l lock) *request {
	for hold := range t.holds(l) {
		return hold
	}
	return nil
}

// shownHold returns the hold to report where only one fits, or nil if the lock is free. It prefers
// a live holder to a placeholder for a minimum hold time (stateKept).
func (t *tables) shownHold(l lock) *request {
	for hold := range t.holds(l) {
		if hold.state != stateKept {
			return hold
		}
	}
	return t.firstHold(l)
}

// hasHold reports whether the lock index contains exactly this hold.
func (t *tables) hasHold(hold *request) bool {
	if !hold.mode().several() {
		return t.lock(hold.lock).hold == hold
	}
	found, _ := t.shares.Get(hold)
	return found == hold
}

// setHold adds a hold. If the lock has it already, setHold replaces the former record.
func (t *tables) setHold(hold *request) {
	l := t.lock(hold.lock)
	l.name = hold.lock
	if !hold.mode().several() {
		l.hold = hold
	} else if _, replaced := t.shares.Set(hold); !replaced {
		l.shares++
	}
	if hold.mode() == modePermit {
		t.permits.Set(hold)
	}
	t.setLock(l)
}

// removeHold takes a hold out of its lock. The caller must then call State.passOn to grant the lock
// to waiters. A lock without holds and waiters is deleted.
func (t *tables) removeHold(hold *request) {
	l := t.lock(hold.lock)
	if !hold.mode().several() {
		l.hold = nil
	} else if _, deleted := t.shares.Delete(hold); deleted {
		l.shares--
	}
	if hold.mode() == modePermit {
		t.permits.Delete(hold)
	}
	if l.free() && l.waiters == 0 {
		t.deleteLock(l)
		return
	}
	t.setLock(l)
}

// freePermit returns the lock's lowest unused permit number. Holds are sorted by permit number, so
// a binary search finds the first gap.
func (t *tables) freePermit(l lock) uint32 {
	start := rankIn(t.shares, sharesStart(l.name), shareLess)
	return uint32(sort.Search(int(l.shares), func(i int) bool {
		hold, _ := t.shares.GetAt(start + i)
		return hold.ex.number > uint32(i)
	}))
}

// place has the token and permit number for a new hold, given the lock's current holds.
type place struct {
	// token is the token of the current shared holds, or 0 if the hold gets a new one.
	token uint64
	// number is the number of the permit.
	number uint32
}

// place reports whether an acquire is compatible with a lock's current holds, and returns the token
// or permit number that it would get. It ignores the queue.
func (s *State) place(l lock, req *request) (p place, ok bool) {
	if l.free() {
		return place{}, true
	}
	mode := req.mode()
	if l.hold != nil || !mode.several() {
		return place{}, false
	}
	first := s.firstHold(l)
	switch {
	case first.mode() != mode, l.shares >= command.HoldersMax:
		return place{}, false
	case mode == modePermit:
		if s.version >= command.VersionSafeDefaults && l.shares >= min(req.ex.permits, s.fewestPermits(l)) {
			return place{}, false
		}
		number := s.freePermit(l)
		return place{number: number}, number < req.ex.permits
	}
	// Do not join shared holders that predate a token jump. A recovery or a restored disk may have lost
	// a holder with the same token, which could then still write (invariant I2).
	return place{token: first.token}, !s.jumpedSince(first.token) && !s.allRevoked(l)
}

// Shares reports whether the lock is held in shared mode with this token.
func (s *State) Shares(lock string, token uint64) bool {
	hold := s.firstHold(s.lock(lock))
	return hold != nil && hold.mode() == modeShared && hold.token == token
}

// allRevoked reports whether all holds of the lock are revoked. No new shared holder may join then:
// it would get the same token, and a retried force-release would revoke it too.
func (s *State) allRevoked(l lock) bool {
	if s.revoked == 0 {
		return false
	}
	for hold := range s.holds(l) {
		if !hold.revoked {
			return false
		}
	}
	return true
}
