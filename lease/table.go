package lease

import (
	"bytes"
	"time"
)

// ID identifies a session.
type ID = [16]byte

// Table holds the deadlines of one leadership. Use New to make one; the zero value
// does not work.
//
// Most sessions are members of a group: the group of the link on which they were confirmed. All
// members share one base, the arrival of the last heartbeat on that link. A session has a deadline
// of its own, and is in no group, if no heartbeat has renewed it yet, if its TTL has just changed,
// if the last heartbeat left it out, or if it is plain.
type Table struct {
	sessions map[ID]*session
	// ungrouped has the sessions with a deadline of their own, ordered by it. Sessions
	// that are ending are in no heap.
	ungrouped heap[*session]
	// links has the group of each agent's current link. The group is made when the
	// first session is confirmed on that link.
	links map[uint64]*group
	// groups has the groups that have members, ordered by their earliest deadline.
	// Groups whose link has ended are included.
	groups heap[*group]
	holds  holds
	// shift is how far all deadlines have been moved in total. Times stored in the
	// table are smaller than clock readings by this amount. Only the methods
	// toStored and toClock convert between the two.
	shift time.Duration
}

type session struct {
	id          ID
	attachment  uint64
	incarnation uint64
	ttl         time.Duration
	// For a session in no group, d is its deadline. For a member, d is the time
	// from the group's base to the deadline. In both cases it orders the heap that
	// the session is in.
	d time.Duration
	// place is the session's place in that heap.
	place int
	// group is the group of the link on which the session was confirmed. The
	// confirmation is valid as long as that link exists.
	group  *group
	member bool
	// waiting is the session's place in group.waiting. excepted is the number of the last heartbeat
	// on that link that left it out.
	waiting  int
	excepted uint64
	ending   bool
	// disputed is true if a command in the log has renewed the session after its end was proposed.
	disputed bool
}

func (s *session) before(o *session) bool {
	if s.d != o.d {
		return s.d < o.d
	}
	return bytes.Compare(s.id[:], o.id[:]) < 0
}

func (s *session) setPlace(place int) { s.place = place }

// deadline returns the leader deadline, without the table's shift.
func (s *session) deadline() time.Duration {
	if s.member {
		return addCapped(s.group.base, s.d)
	}
	return s.d
}

// New returns an empty table.
func New() *Table {
	return &Table{sessions: map[ID]*session{}, links: map[uint64]*group{}, holds: holds{ofSession: map[ID]map[Hold]*hold{}}}
}

func (t *Table) toStored(now time.Duration) time.Duration { return now - t.shift }

func (t *Table) toClock(d time.Duration) time.Duration { return addCapped(d, t.shift) }

// Open adds a session that was opened or resumed, and each session that a new leadership finds in
// the state. Its base is now, which may lie in the past for a plain session of a former leadership.
// An incarnation of 0 means that the session is plain.
//
// If the session is known already, it moves to the given attachment. It is then neither confirmed
// nor ending: an end that was proposed names the former attachment, so the resume has made it void.
// The leader deadline does not move back.
func (t *Table) Open(id ID, attachment, incarnation uint64, ttl, now time.Duration) {
	s, d := t.sessions[id], Deadline(t.toStored(now), ttl)
	if s == nil {
		s = &session{id: id, d: d}
		t.sessions[id] = s
		t.ungrouped.push(s)
	}
	t.setOwnDeadline(s, max(d, s.deadline()))
	t.unconfirm(s)
	t.undoEnding(s)
	s.attachment, s.incarnation, s.ttl = attachment, incarnation, ttl
}

// Renew renews a plain session, because its holder or waiter has asked again. Its base is now. The
// leader deadline never moves back, even if the new TTL is smaller. So if several processes use one
// owner name, none of them can shorten what another one was promised.
//
// Renew returns true if the answer to the request may rely on the leader deadline. It returns false
// if the session is unknown, is attached to an agent, or is ending (see MayEnd).
func (t *Table) Renew(id ID, ttl, now time.Duration) bool {
	s := t.sessions[id]
	if s == nil || s.incarnation != 0 {
		return false
	}
	if s.ending {
		s.disputed, s.ttl = true, ttl
		return false
	}
	t.setOwnDeadline(s, max(s.d, Deadline(t.toStored(now), ttl)))
	s.ttl = ttl
	return true
}

// ChangeTTL is for a session whose TTL the log has changed. Its base is now. With a smaller TTL,
// the leader deadline may move back. This is safe: before the holder asked for the change, it
// lowered the holder deadline to 0.98 of the new TTL after it sent its last confirmed renewal, and
// base is not earlier than that renewal.
//
// ChangeTTL returns true if the answer to the request may rely on the leader deadline. It returns
// false if the session is unknown or is ending (see MayEnd).
func (t *Table) ChangeTTL(id ID, ttl, now time.Duration) bool {
	s := t.sessions[id]
	if s == nil {
		return false
	}
	if s.ending {
		s.disputed, s.ttl = true, ttl // CancelEnd uses this TTL
		return false
	}
	base := max(t.toStored(now), s.deadline()-span(s.ttl))
	t.setOwnDeadline(s, Deadline(base, ttl))
	s.ttl = ttl
	return true
}

// Remove removes a session that the log has ended, and its revoked holds.
func (t *Table) Remove(id ID) {
	t.holds.removeSession(id)
	if s := t.sessions[id]; s != nil {
		t.removeFromHeaps(s)
		delete(t.sessions, id)
	}
}

// BeginEnd stops all renewals of a session, because its end is about to be proposed. The session
// keeps its deadline, but is no longer a member of a group, and Expired does not return it again.
// The caller must tell the agent on its link, before it answers any later heartbeat. BeginEnd
// returns false if the session is unknown or is ending already.
func (t *Table) BeginEnd(id ID) bool {
	s := t.sessions[id]
	if s == nil || s.ending {
		return false
	}
	t.removeFromHeaps(s)
	s.ending = true
	return true
}

// MayEnd reports whether the end of an ending session may still be logged. Ask when
// the turn of the proposed end has come.
//
// The reason: after BeginEnd was called, the log may have renewed the session. ChangeTTL or Renew
// returned false then, and the leader deadline did not move, but the holder received the answer and
// moved the holder deadline. In that case the caller must withdraw the end and then call CancelEnd.
func (t *Table) MayEnd(id ID) bool {
	s := t.sessions[id]
	return s != nil && s.ending && !s.disputed
}

// CancelEnd undoes BeginEnd. Call it when the end is known not to have been logged, and
// can never be logged later. The base is now, so that an agent that was told about
// the ending has time to reconcile. Until it has done so, the session is not
// confirmed.
func (t *Table) CancelEnd(id ID, now time.Duration) {
	s := t.sessions[id]
	if s == nil || !s.ending {
		return
	}
	t.undoEnding(s)
	t.setOwnDeadline(s, max(s.d, Deadline(t.toStored(now), s.ttl)))
}

// Deadline returns the leader deadline of a session, even if the session is ending. It returns
// false if the session is unknown.
func (t *Table) Deadline(id ID) (time.Duration, bool) {
	s := t.sessions[id]
	if s == nil {
		return 0, false
	}
	return t.toClock(s.deadline()), true
}

// Shift moves every deadline later by gap. It is for a pause of the leader itself, during which it
// could read no heartbeats. If gap is negative, Shift does nothing.
func (t *Table) Shift(gap time.Duration) {
	if gap <= 0 {
		return
	}
	t.shift += gap
}

// Len returns the number of sessions, including those that are ending.
func (t *Table) Len() int { return len(t.sessions) }

// setOwnDeadline gives a session a deadline of its own, d. If the session is confirmed, it then
// waits for the next heartbeat to take it back into the group.
func (t *Table) setOwnDeadline(s *session, d time.Duration) {
	if s.member {
		t.leaveGroup(s)
		s.group.addWaiting(s)
	}
	s.d = d
	if !s.ending {
		t.ungrouped.fix(s.place)
	}
}

// removeFromHeaps removes a session from every heap. The session keeps its deadline.
func (t *Table) removeFromHeaps(s *session) {
	if s.ending {
		return
	}
	if s.member {
		t.leaveGroup(s)
	} else {
		t.unconfirm(s)
	}
	s.group = nil
	t.ungrouped.remove(s.place)
}

// undoEnding puts an ending session back into the heap of ungrouped sessions.
func (t *Table) undoEnding(s *session) {
	if s.ending {
		s.ending, s.disputed = false, false
		t.ungrouped.push(s)
	}
}
