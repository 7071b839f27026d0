// Package backlog orders the acquires that wait for their turn to be sent.
//
// The oldest goes first, unless callers are giving up. A backlog is then longer than their timeouts, and the
// oldest caller would leave before its answer came, so the newest goes first. Acquires of one lock always keep
// their order, and the oldest gets some of the turns, so a caller without a timeout is not overtaken for ever.
//
// A session that asks for little does not wait behind a batch: such quiet acquires get up to every second turn.
//
// A Queue has no clock and no mutex, and its owner limits its length.
package backlog

import "container/list"

const (
	// overtakesEach is how many acquires may overtake the oldest for each caller that gives up. With it, nearly all
	// turns go to the newest as soon as an eighth more is asked than can be sent.
	overtakesEach = 8
	// The oldest gets at least one of oldestEvery turns.
	oldestEvery = 16
	// A group is quiet if it has at most quietMax acquires in the Queue, and at most half as many as the average group.
	quietMax = 16
)

// Queue is a backlog. The zero value is empty.
type Queue[T any] struct {
	all       list.List // oldest first, as are the lists in byLock
	byLock    map[string]*list.List
	overtakes int // how many more acquires may overtake the oldest
	overtaken int // how many have overtaken since the oldest last had a turn

	groups int // how many groups have an acquire in the Queue
	// maybeQuiet has the acquires that nextQuiet has not ruled out yet, oldest first.
	maybeQuiet   list.List
	lastWasQuiet bool
}

// Group counts the acquires of one session in a Queue.
type Group struct{ n int }

// Len returns how many acquires of the group wait.
func (g *Group) Len() int { return g.n }

// Place is an acquire's place in a Queue.
type Place[T any] struct {
	value                       T
	lock                        string
	group                       *Group // may be nil
	inAll, inLock, inMaybeQuiet *list.Element
}

// Len returns how many acquires wait.
func (q *Queue[T]) Len() int { return q.all.Len() }

// Push adds an acquire of a lock.
func (q *Queue[T]) Push(lock string, value T) *Place[T] {
	if q.byLock == nil {
		q.byLock = make(map[string]*list.List)
	}
	if q.byLock[lock] == nil {
		q.byLock[lock] = list.New()
	}
	p := &Place[T]{value: value, lock: lock}
	p.inAll, p.inLock = q.all.PushBack(p), q.byLock[lock].PushBack(p)
	return p
}

// PushFor is like Push, in a Queue that several sessions share.
func (q *Queue[T]) PushFor(g *Group, lock string, value T) *Place[T] {
	p := q.Push(lock, value)
	p.group, p.inMaybeQuiet = g, q.maybeQuiet.PushBack(p)
	if g.n++; g.n == 1 {
		q.groups++
	}
	return p
}

// Remove removes an acquire that is in the Queue.
func (q *Queue[T]) Remove(p *Place[T]) {
	q.all.Remove(p.inAll)
	if p.group != nil {
		q.maybeQuiet.Remove(p.inMaybeQuiet)
		if p.group.n--; p.group.n == 0 {
			q.groups--
		}
	}
	same := q.byLock[p.lock]
	if same.Remove(p.inLock); same.Len() == 0 {
		delete(q.byLock, p.lock)
	}
	if q.Len() == 0 {
		q.byLock, q.overtakes, q.overtaken = nil, 0, 0 // a map never shrinks
	}
}

// GaveUp notes that a caller has given up on an acquire that had no answer yet, whether it was sent or not.
func (q *Queue[T]) GaveUp() { q.overtakes = min(q.overtakes+overtakesEach, q.Len()) }

// Pop removes and returns the acquire to send next. The Queue must not be empty. If mayOvertake is not nil, it
// can forbid an acquire to overtake the oldest.
func (q *Queue[T]) Pop(mayOvertake func(T) bool) T {
	if mayOvertake == nil {
		mayOvertake = func(T) bool { return true }
	}
	next := q.nextToOvertake(mayOvertake)
	if next == nil {
		next, q.overtaken = placeOf[T](q.all.Front()), 0
	}
	q.Remove(next)
	return next.value
}

// nextToOvertake takes a turn, and returns the acquire that gets it instead of the oldest, or nil.
func (q *Queue[T]) nextToOvertake(may func(T) bool) *Place[T] {
	if q.overtaken++; q.overtaken >= oldestEvery {
		return nil
	}
	if q.lastWasQuiet {
		q.lastWasQuiet = false
	} else if quiet := q.nextQuiet(may); quiet != nil {
		q.lastWasQuiet = true
		return quiet
	}
	if newest := q.firstOfNewestLock(); q.overtakes > 0 && may(newest.value) {
		q.overtakes--
		return newest
	}
	return nil
}

// nextQuiet returns an acquire of a quiet group that is the first for its lock, or nil. It looks at each acquire only once.
func (q *Queue[T]) nextQuiet(mayOvertake func(T) bool) *Place[T] {
	for q.maybeQuiet.Len() > 0 {
		e := q.maybeQuiet.Front()
		if q.overtakes > 0 {
			e = q.maybeQuiet.Back()
		}
		p := placeOf[T](e)
		q.maybeQuiet.Remove(e)
		if p.group.n <= min(quietMax, q.Len()/q.groups/2) && p.inLock.Prev() == nil && mayOvertake(p.value) {
			return p
		}
	}
	return nil
}

// firstOfNewestLock returns the newest acquire or, if others wait for its lock too, the oldest of those.
func (q *Queue[T]) firstOfNewestLock() *Place[T] {
	return placeOf[T](q.byLock[placeOf[T](q.all.Back()).lock].Front())
}

func placeOf[T any](e *list.Element) *Place[T] { return e.Value.(*Place[T]) }
