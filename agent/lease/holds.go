package lease

import (
	"bytes"
	"time"
)

// Hold identifies a revoked hold by its session, the sequence of its acquire, and its
// token.
type Hold struct {
	Session    ID
	Seq, Token uint64
}

// hold is a revoked hold with its deadline. It is in no heap while its release is being proposed.
type hold struct {
	Hold
	d     time.Duration
	place int
}

// none is the heap index of an item that is in no heap.
const none = -1

func (h *hold) before(o *hold) bool {
	if h.d != o.d {
		return h.d < o.d
	}
	if c := bytes.Compare(h.Session[:], o.Session[:]); c != 0 {
		return c < 0
	}
	return h.Seq < o.Seq
}

func (h *hold) setPlace(place int) { h.place = place }

type holds struct {
	ofSession map[ID]map[Hold]*hold
	order     heap[*hold]
}

func (hs *holds) find(h Hold) *hold { return hs.ofSession[h.Session][h] }

// Revoke sets the deadline of a revoked hold. Call it when the revocation has been applied, and for
// each revoked hold that a new leadership finds. No renewal moves this deadline. A second call for
// the same hold changes nothing, so revoking again and again does not postpone the deadline.
func (t *Table) Revoke(h Hold, ttl, now time.Duration) {
	if t.holds.find(h) != nil {
		return
	}
	x := &hold{Hold: h, d: Deadline(t.toStored(now), ttl)}
	if t.holds.ofSession[h.Session] == nil {
		t.holds.ofSession[h.Session] = map[Hold]*hold{}
	}
	t.holds.ofSession[h.Session][h] = x
	t.holds.order.push(x)
}

// Released removes a revoked hold that is no longer held.
func (t *Table) Released(h Hold) {
	x := t.holds.find(h)
	if x == nil {
		return
	}
	if x.place != none {
		t.holds.order.remove(x.place)
	}
	of := t.holds.ofSession[h.Session]
	if delete(of, h); len(of) == 0 {
		delete(t.holds.ofSession, h.Session)
	}
}

// BeginRelease notes that the release of a revoked hold is being proposed, so that
// ExpiredHolds does not return it again. It returns false if the hold is unknown or
// is being released already.
func (t *Table) BeginRelease(h Hold) bool {
	x := t.holds.find(h)
	if x == nil || x.place == none {
		return false
	}
	t.holds.order.remove(x.place)
	x.place = none
	return true
}

// MayRelease reports whether the hold of BeginRelease still exists. Call it when the proposal leaves the
// queue: an owner's next hold of a shared plain lock has the same name.
func (t *Table) MayRelease(h Hold) bool {
	x := t.holds.find(h)
	return x != nil && x.place == none
}

// CancelRelease undoes BeginRelease. The deadline stays the same.
func (t *Table) CancelRelease(h Hold) {
	if x := t.holds.find(h); x != nil && x.place == none {
		t.holds.order.push(x)
	}
}

// removeSession removes the revoked holds of a session that has ended.
func (hs *holds) removeSession(id ID) {
	for _, x := range hs.ofSession[id] {
		if x.place != none {
			hs.order.remove(x.place)
		}
	}
	delete(hs.ofSession, id)
}
