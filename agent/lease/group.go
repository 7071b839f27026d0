package lease

import (
	"math"
	"time"
)

// group is the set of sessions that the heartbeats of one link renew. After the link has ended, the
// group still keeps the deadlines of its members, but no heartbeat reaches it any more.
type group struct {
	incarnation uint64
	gone        bool
	// base is the arrival time of the link's last heartbeat.
	base time.Duration
	// heartbeats counts the link's heartbeats; session.excepted refers to this count.
	heartbeats uint64
	// members are the sessions whose deadline is computed from the last heartbeat, ordered by TTL.
	members heap[*session]
	// waiting are the link's sessions that still have an individual deadline. The next heartbeat
	// tries to make them members (see regroup). A session is here if it was just confirmed, was
	// excluded from the last heartbeat, has a new TTL, or has a later deadline than the group would
	// give it.
	waiting []*session
	place   int
}

func (g *group) before(o *group) bool {
	if a, b := g.earliest(), o.earliest(); a != b {
		return a < b
	}
	return g.incarnation < o.incarnation
}

func (g *group) setPlace(place int) { g.place = place }

// earliest returns the first deadline in the group. The group must have members.
func (g *group) earliest() time.Duration {
	shortest := g.members.items[0]
	return addCapped(g.base, shortest.d)
}

func (g *group) addWaiting(s *session) {
	s.waiting = len(g.waiting)
	g.waiting = append(g.waiting, s)
}

func (g *group) removeWaiting(s *session) {
	last := len(g.waiting) - 1
	moved := g.waiting[last]
	g.waiting[s.waiting], moved.waiting = moved, s.waiting
	g.waiting[last] = nil
	g.waiting = g.waiting[:last]
}

// Confirm makes the heartbeats of an agent renew a session, starting with the next heartbeat that
// arrives. Call it after answering the session's open, resume or reconcile on that agent's link.
// Confirm itself does not move the deadline.
//
// Confirm returns false if the session is unknown, is ending, or is attached
// elsewhere. A plain session is never confirmed.
//
// Call it only for the agent's current link. When an agent makes a new link, call
// Unlink before the first Confirm for it.
func (t *Table) Confirm(id ID, attachment, incarnation uint64) bool {
	s := t.sessions[id]
	if s == nil || s.ending || incarnation == 0 ||
		s.attachment != attachment || s.incarnation != incarnation {
		return false
	}
	g := t.links[incarnation]
	if g == nil {
		g = &group{incarnation: incarnation, base: math.MinInt64 / 2}
		t.links[incarnation] = g
	}
	if s.group == g {
		return true
	}
	t.setOwnDeadline(s, s.deadline())
	t.unconfirm(s)
	s.group, s.excepted = g, 0
	g.addWaiting(s)
	return true
}

// Beat handles a heartbeat that arrives on an agent's link. It renews every session confirmed on
// that link, apart from those listed in except.
//
// except applies to this heartbeat only: a session that the previous heartbeat excluded is renewed
// unless it is listed again. Ids that are not confirmed on this link are ignored.
func (t *Table) Beat(incarnation uint64, now time.Duration, except []ID) {
	now = t.toStored(now)
	g := t.links[incarnation]
	if g == nil {
		return
	}
	g.heartbeats++
	t.exceptFromBeat(g, except)
	if now > g.base {
		g.base = now
		if g.members.len() > 0 {
			t.groups.fix(g.place)
		}
	}
	t.regroup(g)
}

// exceptFromBeat freezes the deadlines of the listed sessions, so that the current heartbeat does
// not renew them.
func (t *Table) exceptFromBeat(g *group, ids []ID) {
	for _, id := range ids {
		s := t.sessions[id]
		if s == nil || s.group != g {
			continue
		}
		s.excepted = g.heartbeats
		t.setOwnDeadline(s, s.deadline())
	}
}

// regroup renews the sessions in g.waiting by replacing their own deadlines with the group's. It
// skips sessions that the heartbeat excluded. It never shortens a deadline, which could otherwise
// happen after out-of-order clock readings, a TTL reduction, or too long a Shift for a leader's pause.
func (t *Table) regroup(g *group) {
	for i := len(g.waiting) - 1; i >= 0; i-- {
		s := g.waiting[i]
		if s.excepted == g.heartbeats || s.d > Deadline(g.base, s.ttl) {
			continue
		}
		g.removeWaiting(s)
		t.ungrouped.remove(s.place)
		t.joinGroup(s)
	}
}

// Unlink records that an agent's link has closed. Its sessions keep their deadlines, but heartbeats
// renew them only after another Confirm.
func (t *Table) Unlink(incarnation uint64) {
	g := t.links[incarnation]
	if g == nil {
		return
	}
	delete(t.links, incarnation)
	g.gone = true
	// The sessions in g.waiting need no update: they already have individual deadlines.
}

// joinGroup makes a session a member of its group. The session must not be in any heap.
func (t *Table) joinGroup(s *session) {
	g := s.group
	s.d, s.member = span(s.ttl), true
	g.members.push(s)
	if g.members.len() == 1 {
		t.groups.push(g)
	} else {
		t.groups.fix(g.place)
	}
}

// leaveGroup turns a member's group deadline into an equal individual deadline. s.group stays set:
// the caller must clear it or add the session to the group's waiting list.
func (t *Table) leaveGroup(s *session) {
	g, d := s.group, s.deadline()
	if g.members.len() == 1 {
		// Remove the group from its heap first: once it has no members, it has no
		// earliest deadline, and the heap could not compare it.
		t.groups.remove(g.place)
		g.members.remove(s.place)
	} else {
		g.members.remove(s.place)
		t.groups.fix(g.place)
	}
	s.member, s.d = false, d
	t.ungrouped.push(s)
}

// unconfirm undoes Confirm, so that heartbeats no longer renew the session. The session must not be
// in its group's members heap.
func (t *Table) unconfirm(s *session) {
	if s.group != nil {
		s.group.removeWaiting(s)
		s.group = nil
	}
}
