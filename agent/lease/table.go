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
// Sessions are grouped by their agent's link, so that a heartbeat renews a whole group by updating
// one timestamp. A session has an individual deadline instead if no heartbeat has renewed it yet,
// its TTL has just changed, the last heartbeat excluded it, or it is plain.
type Table struct {
	sessions map[ID]*session
	// ungrouped has the sessions with an individual deadline, earliest first. Sessions whose end is
	// being proposed are in no heap.
	ungrouped heap[*session]
	// links maps an agent's incarnation to the group of its current link. The first Confirm on the
	// link creates the group.
	links map[uint64]*group
	// groups has the groups that have members, ordered by their earliest deadline.
	// Groups whose link has ended are included.
	groups heap[*group]
	holds  holds
	// shift is the sum of all Shift calls. Stored times are clock times minus shift; toStored and
	// toClock convert between them.
	shift time.Duration
}

type session struct {
	id          ID
	attachment  uint64
	incarnation uint64
	ttl         time.Duration
	// d is the session's heap key: its deadline, or for a group member the time from the last
	// heartbeat to its deadline.
	d time.Duration
	// place is the session's index in its heap.
	place int
	// group is the group of the link whose heartbeats renew the session (see Confirm), or nil.
	group  *group
	member bool
	// waiting is the session's index in group.waiting. excepted is the number of the last heartbeat
	// that excluded the session.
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
// the state. The lease counts from now, which may be a past time for a plain session inherited from
// an earlier leader. incarnation is 0 for a plain session.
//
// A known session moves to the given attachment and needs a new Confirm. Any BeginEnd is undone,
// because the state machine will refuse an end with the old attachment number. The leader deadline
// never moves earlier.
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

// Renew restarts a plain session's lease at now. The leader deadline never moves earlier, even with
// a smaller TTL, so processes that share an owner name cannot shorten each other's lease.
//
// Renew returns false if the session is unknown or is not plain, and then renews nothing. It also
// returns false if the session's end is being proposed, which must then be withdrawn (see MayEnd).
func (t *Table) Renew(id ID, ttl, now time.Duration) bool {
	s := t.sessions[id]
	if s == nil || s.incarnation != 0 {
		return false
	}
	t.setOwnDeadline(s, max(s.d, Deadline(t.toStored(now), ttl)))
	s.ttl, s.disputed = ttl, s.ending
	return !s.ending
}

// ChangeTTL applies a committed TTL change, and restarts the session's lease at now. A smaller TTL
// may move the leader deadline earlier. That is safe, because the holder shortens its own deadline
// to fit the new TTL before it requests the change.
//
// ChangeTTL returns false if the session is unknown. It also returns false if the session's end is
// being proposed, which must then be withdrawn (see MayEnd).
func (t *Table) ChangeTTL(id ID, ttl, now time.Duration) bool {
	s := t.sessions[id]
	if s == nil {
		return false
	}
	base := max(t.toStored(now), s.deadline()-span(s.ttl))
	t.setOwnDeadline(s, Deadline(base, ttl))
	s.ttl, s.disputed = ttl, s.ending
	return !s.ending
}

// Restart restarts a session's lease at now, unless its end is being proposed.
func (t *Table) Restart(id ID, now time.Duration) {
	if s := t.sessions[id]; s != nil && !s.ending {
		t.ChangeTTL(id, s.ttl, now)
	}
}

// Remove removes a session that the log has ended, and its revoked holds.
func (t *Table) Remove(id ID) {
	t.holds.removeSession(id)
	if s := t.sessions[id]; s != nil {
		t.removeFromHeaps(s)
		delete(t.sessions, id)
	}
}

// BeginEnd marks a session as ending before its expiry is proposed: no heartbeat renews it, and
// Expired no longer returns it. The caller must queue the session's end notice before any later
// heartbeat answer to its agent. BeginEnd returns false if the session is unknown or already ending.
func (t *Table) BeginEnd(id ID) bool {
	s := t.sessions[id]
	if s == nil || s.ending {
		return false
	}
	t.removeFromHeaps(s)
	s.ending = true
	return true
}

// MayEnd reports whether a session's expiry, begun with BeginEnd, is still safe to log. Call it
// when the proposal leaves the queue.
//
// A renewal or TTL change may have been committed since BeginEnd. Its answer extended the holder
// deadline, so the caller must withdraw the expiry and call CancelEnd.
func (t *Table) MayEnd(id ID) bool {
	s := t.sessions[id]
	return s != nil && s.ending && !s.disputed
}

// CancelEnd undoes BeginEnd. Call it only when the proposed end is certain never to be committed.
// The lease restarts at now, to give the agent time to reconcile. Heartbeats renew the session
// again after the next Confirm.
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

// Shift moves every deadline later by gap. It compensates for a pause of the leader, during which
// no heartbeats were read. If gap is negative, Shift does nothing.
func (t *Table) Shift(gap time.Duration) {
	if gap <= 0 {
		return
	}
	t.shift += gap
}

// Len returns the number of sessions, including those that are ending.
func (t *Table) Len() int { return len(t.sessions) }

// setOwnDeadline gives a session the individual deadline d. A group member leaves its group until a
// later heartbeat takes it back.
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

// undoEnding clears the state that BeginEnd set, so that Expired can find the session again.
func (t *Table) undoEnding(s *session) {
	if s.ending {
		s.ending, s.disputed = false, false
		t.ungrouped.push(s)
	}
}
