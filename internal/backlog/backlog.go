// Package backlog orders the acquires that wait for their turn to be sent.
//
// The oldest goes first, unless callers are giving up. A backlog is then longer than their timeouts, and the
// oldest caller would leave before its answer came, so the newest goes first. Acquires of one lock always keep
// their order, and the oldest gets some of the turns, so a caller without a timeout is not overtaken for ever.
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
)

// Queue is a backlog. The zero value is empty.
type Queue[T any] struct {
	all       list.List // oldest first, as are the lists in byLock
	byLock    map[string]*list.List
	overtakes int // how many more acquires may overtake the oldest
	overtaken int // how many have overtaken since the oldest last had a turn
}

// Place is an acquire's place in a Queue.
type Place[T any] struct {
	value         T
	lock          string
	inAll, inLock *list.Element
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

// Remove removes an acquire that is in the Queue.
func (q *Queue[T]) Remove(p *Place[T]) {
	q.all.Remove(p.inAll)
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
	next := placeOf[T](q.all.Front())
	q.overtaken++
	if newest := q.firstOfNewestLock(); q.overtakes > 0 && q.overtaken < oldestEvery && (mayOvertake == nil || mayOvertake(newest.value)) {
		next = newest
		q.overtakes--
	} else {
		q.overtaken = 0
	}
	q.Remove(next)
	return next.value
}

// firstOfNewestLock returns the newest acquire or, if others wait for its lock too, the oldest of those.
func (q *Queue[T]) firstOfNewestLock() *Place[T] {
	return placeOf[T](q.byLock[placeOf[T](q.all.Back()).lock].Front())
}

func placeOf[T any](e *list.Element) *Place[T] { return e.Value.(*Place[T]) }
