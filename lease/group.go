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
	// base is when the last heartbeat arrived.
	base time.Duration
	// heartbeats counts the heartbeats, so that a session can record which one left it out.
	heartbeats uint64
	// members are the sessions that share base. They are ordered by TTL.
	members heap[*session]
	// waiting are the confirmed sessions that still have a deadline of their own. They were
	// confirmed after the last heartbeat, or that heartbeat left them out, or their TTL has changed
	// since, or their own deadline is the later one (see regroup). The next heartbeat checks each
	// of them.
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
// arrives. Call it when the session has been answered on that agent's link: in a reconcile page, or
// with the answer to an open or resume. The session's base does not change until that next
// heartbeat.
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

// Beat handles a heartbeat that arrives on an agent's link. It sets the base of every session that
// is confirmed there to now, except the sessions in the list except.
//
// Each heartbeat brings the complete list. So if a session was in the last list and is not in this
// one, this heartbeat renews it again. Sessions in the list that are not confirmed on this link are
// ignored.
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

// exceptFromBeat gives the members of g that a heartbeat leaves out a deadline of their own,
// computed from the base of the last heartbeat.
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

// regroup moves the sessions that waited for this heartbeat into the group. A session goes on
// waiting if its own deadline is later than the one it would have in the group, because a deadline
// never moves back. This happens when clock readings arrive out of order, when a shift was longer
// than the pause, or when the session had a longer TTL before.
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

// Unlink ends an agent's link. No session counts as confirmed on it any more, and
// each session keeps its present deadline.
func (t *Table) Unlink(incarnation uint64) {
	g := t.links[incarnation]
	if g == nil {
		return
	}
	delete(t.links, incarnation)
	g.gone = true
	// The waiting sessions have deadlines of their own already. They may keep their
	// pointer to this group.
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

// leaveGroup takes a member out of its group's heap and gives it a deadline of its own, at the same
// time as before. s.group still points to the group. The caller decides whether the session waits
// there for the next heartbeat.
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

// unconfirm ends the confirmation of a session that has a deadline of its own.
func (t *Table) unconfirm(s *session) {
	if s.group != nil {
		s.group.removeWaiting(s)
		s.group = nil
	}
}
