package lease

import (
	"bytes"
	"time"
)

// Expired is a session past its leader deadline.
type Expired struct {
	ID          ID
	Attachment  uint64
	Incarnation uint64
	Deadline    time.Duration
}

// Expired returns the sessions whose deadline is before now: the oldest first, then by id, and at
// most `limit` of them. It skips sessions whose end is being proposed (BeginEnd). It changes
// nothing.
func (t *Table) Expired(now time.Duration, limit int) []Expired {
	var found []Expired
	w := walk{until: t.toStored(now)}
	w.visitSession(&t.ungrouped, nil, 0)
	w.visitGroup(&t.groups, 0)
	for len(found) < limit && w.next.len() > 0 {
		c := w.next.remove(0)
		if c.g != nil && c.s == nil {
			w.visitSession(&c.g.members, c.g, 0)
			w.visitGroup(&t.groups, 2*c.place+1)
			w.visitGroup(&t.groups, 2*c.place+2)
			continue
		}
		found = append(found, Expired{ID: c.s.id, Attachment: c.s.attachment, Incarnation: c.s.incarnation, Deadline: t.toClock(c.d)})
		in := &t.ungrouped
		if c.g != nil {
			in = &c.g.members
		}
		w.visitSession(in, c.g, 2*c.place+1)
		w.visitSession(in, c.g, 2*c.place+2)
	}
	return found
}

// ExpiredHolds returns the revoked holds whose deadline is before now: the oldest first, and at
// most `limit` of them. It leaves out the holds that are being released. It changes nothing.
func (t *Table) ExpiredHolds(now time.Duration, limit int) []Hold {
	var found []Hold
	order := t.holds.order.items
	var next heap[holdAt]
	visit := func(i int) {
		if i < len(order) && order[i].d < t.toStored(now) {
			next.push(holdAt{order[i], i})
		}
	}
	visit(0)
	for len(found) < limit && next.len() > 0 {
		h := next.remove(0)
		found = append(found, h.hold.Hold)
		visit(2*h.place + 1)
		visit(2*h.place + 2)
	}
	return found
}

// Next returns the earliest deadline in the table. Nothing expires before it.
// Sessions that are ending and revoked holds that are being released do not count. ok
// is false if there is no deadline.
func (t *Table) Next() (next time.Duration, ok bool) {
	consider := func(d time.Duration) {
		if !ok || d < next {
			next, ok = d, true
		}
	}
	if t.ungrouped.len() > 0 {
		consider(t.ungrouped.items[0].d)
	}
	if t.groups.len() > 0 {
		consider(t.groups.items[0].earliest())
	}
	if t.holds.order.len() > 0 {
		consider(t.holds.order.items[0].d)
	}
	if !ok {
		return 0, false
	}
	return t.toClock(next), true
}

// walk traverses heaps in deadline order without modifying them: visiting an item queues its two
// child nodes. It descends from the heap of groups into each group's heap of sessions.
type walk struct {
	until time.Duration
	next  heap[step]
}

// step is one item to visit: a group (s is nil), a session of group g, or a session
// with its own deadline (g is nil).
type step struct {
	d     time.Duration
	place int
	g     *group
	s     *session
}

// before orders groups before sessions with the same deadline, so that all sessions with that
// deadline are queued first and then returned sorted by id.
func (c step) before(o step) bool {
	switch {
	case c.d != o.d:
		return c.d < o.d
	case c.s == nil || o.s == nil:
		return c.s == nil && o.s != nil
	}
	return bytes.Compare(c.s.id[:], o.s.id[:]) < 0
}

func (step) setPlace(int) {}

func (w *walk) visitSession(in *heap[*session], g *group, i int) {
	if i >= in.len() {
		return
	}
	if s := in.items[i]; s.deadline() < w.until {
		w.next.push(step{d: s.deadline(), place: i, g: g, s: s})
	}
}

func (w *walk) visitGroup(in *heap[*group], i int) {
	if i >= in.len() {
		return
	}
	if g := in.items[i]; g.earliest() < w.until {
		w.next.push(step{d: g.earliest(), place: i, g: g})
	}
}

// holdAt is a hold to visit, with its index in the heap.
type holdAt struct {
	hold  *hold
	place int
}

func (h holdAt) before(o holdAt) bool { return h.hold.before(o.hold) }

func (holdAt) setPlace(int) {}
