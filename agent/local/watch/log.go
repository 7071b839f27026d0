package watch

import (
	"cmp"
	"context"
	"sync"

	"github.com/raftlock/raftlock/link/linkpb"
)

// Position identifies a change: the index of its Raft log entry, and its number within that entry,
// starting at 1.
type Position struct{ Index, Number uint64 }

// Before reports whether p comes before q.
func (p Position) Before(q Position) bool {
	return p.Index < q.Index || p.Index == q.Index && p.Number < q.Number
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
	mu sync.Mutex // guards the rest
	// changes is a ring: the oldest one is at start.
	changes []placed[C]
	start   int
	// The buffer has every change after from. last is the position of the newest change.
	from, last Position
	// since is the time after which the buffer has every change. It is 0 until Add is called.
	since     int64
	more      chan struct{} // closed when something is added
	successor *changeLog[C] // set by end
}

// placed is a change, its position, and its time in Unix nanoseconds. A Hub keeps no times.
type placed[C any] struct {
	at     Position
	time   int64
	change C
}

// newChangeLog returns an empty buffer for the changes after from.
func newChangeLog[C any](from Position) *changeLog[C] {
	return &changeLog[C]{from: from, last: from, more: make(chan struct{})}
}

// Add appends the changes that were made at a time. at(i) returns the position of changes[i].
func (l *changeLog[C]) Add(changes []C, time int64, at func(i int) Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = cmp.Or(l.since, time)
	if len(changes) == 0 {
		return
	}
	for i, c := range changes {
		l.last = at(i)
		if len(l.changes) < logMax {
			l.changes = append(l.changes, placed[C]{l.last, time, c})
			continue
		}
		l.from, l.since = l.changes[l.start].at, l.changes[l.start].time
		l.changes[l.start] = placed[C]{l.last, time, c}
		l.start = (l.start + 1) % logMax
	}
	l.wake()
}

// Restart empties the buffer, which then collects the changes after from.
func (l *changeLog[C]) Restart(from Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes, l.start, l.from, l.last, l.since = nil, 0, from, from, 0
	l.wake()
}

// end closes the buffer. Its readers report missed changes and continue in successor.
func (l *changeLog[C]) end(successor *changeLog[C]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.successor = successor
	l.wake()
}

// next returns the successor that end has set, or nil while the buffer is open.
func (l *changeLog[C]) next() *changeLog[C] {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.successor
}

func (l *changeLog[C]) wake() {
	close(l.more)
	l.more = make(chan struct{})
}

// Last returns the position of the newest change.
func (l *changeLog[C]) Last() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// After returns up to limit changes after p, and the position to continue from. If there are none,
// it blocks until one arrives or ctx ends. ok is false if the buffer lacks some changes after p.
func (l *changeLog[C]) After(ctx context.Context, p Position, limit int) (changes []placed[C], next Position, ok bool) {
	for {
		l.mu.Lock()
		if p.Before(l.from) || l.successor != nil {
			defer l.mu.Unlock()
			return nil, l.last, false
		}
		changes = l.after(p, limit)
		more := l.more
		l.mu.Unlock()
		if len(changes) > 0 {
			return changes, changes[len(changes)-1].at, true
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil, p, true
		}
	}
}

// after returns a copy of at most limit changes after p. The caller holds mu.
func (l *changeLog[C]) after(p Position, limit int) (out []placed[C]) {
	for i := l.firstAfter(p); i < len(l.changes) && len(out) < limit; i++ {
		out = append(out, l.at(i))
	}
	return out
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
