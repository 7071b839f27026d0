package lease

import "fmt"

// Check looks through the whole table and returns the first inconsistency that it
// finds. It is for tests and simulation.
func (t *Table) Check() error {
	alone, members, waiting, groups := 0, 0, 0, map[*group]bool{}
	for id, s := range t.sessions {
		if s.id != id {
			return fmt.Errorf("session %x is stored under the wrong id %x", s.id, id)
		}
		if s.group != nil {
			groups[s.group] = true
		}
		switch {
		case s.ending && (s.member || s.group != nil):
			return fmt.Errorf("session %x is ending, but still in a heartbeat group", id)
		case s.ending:
			continue
		case s.member:
			members++
			if !isAt(&s.group.members, s, s.place) {
				return fmt.Errorf("session %x is missing from the heap of its heartbeat group", id)
			}
			if s.d != span(s.ttl) {
				return fmt.Errorf("session %x has a lease length that does not match its TTL", id)
			}
		default:
			alone++
			if !isAt(&t.ungrouped, s, s.place) {
				return fmt.Errorf("session %x has a wrong heap index", id)
			}
			if s.group == nil {
				continue
			}
			waiting++
			if s.waiting >= len(s.group.waiting) || s.group.waiting[s.waiting] != s {
				return fmt.Errorf("session %x is missing from the waiting list of its heartbeat group", id)
			}
		}
	}
	if alone != t.ungrouped.len() {
		return fmt.Errorf("%d sessions have an individual deadline, but their heap has %d", alone, t.ungrouped.len())
	}
	if err := t.checkGroups(groups, members, waiting); err != nil {
		return err
	}
	if err := checkOrder(&t.ungrouped); err != nil {
		return fmt.Errorf("sessions with an individual deadline: %w", err)
	}
	return t.holds.check()
}

func (t *Table) checkGroups(groups map[*group]bool, members, waiting int) error {
	filled := 0
	for g := range groups {
		members -= g.members.len()
		waiting -= len(g.waiting)
		if g.gone == (t.links[g.incarnation] == g) {
			return fmt.Errorf("lease group of agent incarnation %d: gone=%v contradicts the table of open links", g.incarnation, g.gone)
		}
		if err := checkOrder(&g.members); err != nil {
			return fmt.Errorf("lease group of agent incarnation %d: %w", g.incarnation, err)
		}
		if g.members.len() == 0 {
			continue
		}
		filled++
		if !isAt(&t.groups, g, g.place) {
			return fmt.Errorf("lease group of agent incarnation %d has a wrong heap index", g.incarnation)
		}
	}
	if members != 0 || waiting != 0 || filled != t.groups.len() {
		return fmt.Errorf("lease groups do not match the sessions: members off by %d, waiting off by %d, %d non-empty groups but %d in the heap",
			members, waiting, filled, t.groups.len())
	}
	return checkOrder(&t.groups)
}

func (hs *holds) check() error {
	order := 0
	for id, of := range hs.ofSession {
		if len(of) == 0 {
			return fmt.Errorf("session %x has an empty set of revoked holds, which should have been deleted", id)
		}
		for h, x := range of {
			if x.Hold != h || h.Session != id {
				return fmt.Errorf("revoked hold %v is stored under the wrong key", h)
			}
			if x.place == none {
				continue
			}
			if order++; !isAt(&hs.order, x, x.place) {
				return fmt.Errorf("revoked hold %v has a wrong heap index", h)
			}
		}
	}
	if order != hs.order.len() {
		return fmt.Errorf("%d revoked holds await their deadline, but the heap has %d", order, hs.order.len())
	}
	return checkOrder(&hs.order)
}

type ordering[T any] interface {
	item[T]
	comparable
}

// isAt reports whether x is at this index of the heap.
func isAt[T ordering[T]](h *heap[T], x T, place int) bool {
	return place >= 0 && place < h.len() && h.items[place] == x
}

func checkOrder[T item[T]](h *heap[T]) error {
	for i := 1; i < h.len(); i++ {
		if h.items[i].before(h.items[(i-1)/2]) {
			return fmt.Errorf("heap out of order at index %d", i)
		}
	}
	return nil
}
