package watch

import (
	"cmp"
	"context"
	"sync"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Position identifies a change: the index of its Raft log entry, and its number within that entry,
// starting at 1.
type Position struct{ Index, Number uint64 }

// Before reports whether p comes before q.
func (p Position) Before(q Position) bool {
	return p.Index < q.Index || p.Index == q.Index && p.Number < q.Number
}

// later returns the later of two positions.
func later(p, q Position) Position {
	if p.Before(q) {
		return q
	}
	return p
}

// frame converts p to its protobuf form.
func (p Position) frame() *linkpb.Position {
	return &linkpb.Position{Index: p.Index, Number: p.Number}
}

// PositionOf converts a position from its protobuf form.
func PositionOf(p *linkpb.Position) Position {
	return Position{Index: p.GetIndex(), Number: p.GetNumber()}
}

// logMax is how many changes a changeLog keeps, which takes a few megabytes.
const logMax = 1 << 14

// changeLog is a ring buffer of the newest changes, safe for concurrent use. C is fsm.Change in a
// Replica, which converts changes only on demand, and the protobuf form in a Hub.
type changeLog[C any] struct {
	lockOf func(C) string
	past   *past // only in a Hub

	mu sync.Mutex // guards the rest
	// changes is a ring: the oldest one is at start.
	changes []placed[C]
	start   int
	// The buffer has every change after from. last is the position of the newest change.
	from, last Position
	// In a Hub, changes up to sparse may be left out: those that no watcher needed at the time.
	sparse Position
	// since is the time after which the buffer has every change. It is 0 until Add is called.
	since     int64
	sleepers  sleepers
	successor *changeLog[C] // set by end
}

// placed is a change, its position, and its time in Unix nanoseconds. A Hub keeps no times.
type placed[C any] struct {
	at     Position
	time   int64
	change C
}

// newChangeLog returns an empty buffer for the changes after from.
func newChangeLog[C any](from Position, lockOf func(C) string) *changeLog[C] {
	return &changeLog[C]{from: from, last: from, lockOf: lockOf}
}

// Add appends the changes that were made at a time. at(i) returns the position of changes[i].
func (l *changeLog[C]) Add(changes []C, time int64, at func(i int) Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = cmp.Or(l.since, time)
	for i, c := range changes {
		l.sleepers.wakeFor(l.lockOf(c), l.last)
		l.last = at(i)
		if len(l.changes) < logMax {
			l.changes = append(l.changes, placed[C]{l.last, time, c})
			continue
		}
		l.from, l.since = l.changes[l.start].at, l.changes[l.start].time
		l.changes[l.start] = placed[C]{l.last, time, c}
		l.start = (l.start + 1) % logMax
	}
}

// skipTo records that the changes up to p which were not added are left out.
func (l *changeLog[C]) skipTo(p Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last, l.sparse = p, p
	l.sleepers.wakeFor("", p) // those that wait for any change, or for a position
}

// wakeAll makes all calls of After return.
func (l *changeLog[C]) wakeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sleepers.wakeAll(l.last)
}

// bounds returns the position after which no change is left out, and the newest position.
func (l *changeLog[C]) bounds() (sparse, last Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sparse, l.last
}

// oldest returns the position after which the buffer has every change.
func (l *changeLog[C]) oldest() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.from
}

// Restart empties the buffer, which then collects the changes after from.
func (l *changeLog[C]) Restart(from Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sleepers.wakeAll(l.last)
	l.changes, l.start, l.from, l.last, l.since = nil, 0, from, from, 0
}

// end closes the buffer. Its readers report missed changes and continue in successor.
func (l *changeLog[C]) end(successor *changeLog[C]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.successor = successor
	l.sleepers.wakeAll(l.last)
}

// next returns the successor that end has set, or nil while the buffer is open.
func (l *changeLog[C]) next() *changeLog[C] {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.successor
}

// Last returns the position of the newest change.
func (l *changeLog[C]) Last() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// After returns the changes that prefixes select among the next PageMax after p, and the position to
// continue from. If the buffer has none at all, it first waits for one until ctx ends. It may return only
// a position. ok is false if the buffer lacks some changes after p.
func (l *changeLog[C]) After(ctx context.Context, p Position, prefixes []string) (changes []placed[C], next Position, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	changes, next, ok = l.page(p, prefixes)
	advanced := len(prefixes) == 0 && p.Before(next) // without prefixes, a later position is news too
	if !ok || len(changes) > 0 || next.Before(l.last) || advanced {
		return changes, next, ok
	}
	return l.page(later(next, l.sleep(ctx, prefixes)), prefixes)
}

// page is like After, but does not wait. The caller holds mu.
func (l *changeLog[C]) page(p Position, prefixes []string) (changes []placed[C], next Position, ok bool) {
	if p.Before(l.from) || l.successor != nil {
		return nil, l.last, false
	}
	first := l.firstAfter(p)
	end := min(first+PageMax, len(l.changes))
	for i := first; i < end; i++ {
		if c := l.at(i); selects(prefixes, l.lockOf(c.change)) {
			changes = append(changes, c)
		}
	}
	if end < len(l.changes) {
		return changes, l.at(end - 1).at, true
	}
	return changes, later(p, l.last), true
}

// sleep waits for a change that prefixes select, or until ctx ends. It returns a position up to which
// no such change has arrived. The caller holds mu, which is released meanwhile.
func (l *changeLog[C]) sleep(ctx context.Context, prefixes []string) Position {
	s := l.sleepers.add(prefixes)
	l.mu.Unlock()
	select {
	case <-s.woken:
	case <-ctx.Done():
	}
	l.mu.Lock()
	l.sleepers.wake(s, l.last)
	return s.passed
}

// has reports whether any change after p matches. known is false if some changes after p were
// already discarded.
func (l *changeLog[C]) has(p Position, match func(C) bool) (has, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := l.firstAfter(p); i < len(l.changes) && !has; i++ {
		has = match(l.at(i).change)
	}
	return has, !p.Before(l.from)
}

// firstAfter returns the offset of the first change after p. The caller holds mu.
func (l *changeLog[C]) firstAfter(p Position) int {
	low, high := 0, len(l.changes) // the first change after p is in [low, high]
	for low < high {
		middle := (low + high) / 2
		if p.Before(l.at(middle).at) {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return low
}

func (l *changeLog[C]) at(i int) placed[C] { return l.changes[(l.start+i)%len(l.changes)] }
