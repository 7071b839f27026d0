package watch

import (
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

// frame returns p in the form in which it is sent.
func (p Position) frame() *linkpb.Position {
	return &linkpb.Position{Index: p.Index, Number: p.Number}
}

// PositionOf returns the position that a frame has.
func PositionOf(p *linkpb.Position) Position {
	return Position{Index: p.GetIndex(), Number: p.GetNumber()}
}

// logMax is how many changes a changeLog remembers. They take some megabytes.
const logMax = 1 << 14

// changeLog has the newest changes. Its methods are safe for concurrent use. C is the type of
// a change: a replica keeps them as the state machine made them, and makes frames only for
// those who ask. A hub keeps the frames that it gets.
type changeLog[C any] struct {
	mu sync.Mutex // guards the rest
	// changes is a ring: the oldest one is at start.
	changes []placed[C]
	start   int
	// from is the position after which the log is complete, and last that of the newest
	// change.
	from, last Position
	more       chan struct{} // closed when something is added
	successor  *changeLog[C] // set when this log has ended; so is err if there is no successor
	err        error
}

// placed is a change and its position.
type placed[C any] struct {
	at     Position
	change C
}

// newChangeLog returns a log that is complete from the given position on.
func newChangeLog[C any](from Position) *changeLog[C] {
	return &changeLog[C]{from: from, last: from, more: make(chan struct{})}
}

// Add adds changes that come after all others. at returns the position of each of them.
func (l *changeLog[C]) Add(changes []C, at func(i int) Position) {
	if len(changes) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, c := range changes {
		l.last = at(i)
		if len(l.changes) < logMax {
			l.changes = append(l.changes, placed[C]{l.last, c})
			continue
		}
		l.from = l.changes[l.start].at
		l.changes[l.start] = placed[C]{l.last, c}
		l.start = (l.start + 1) % logMax
	}
	l.wake()
}

// Restart forgets everything. The log is complete from this position on.
func (l *changeLog[C]) Restart(from Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes, l.start, l.from, l.last = nil, 0, from, from
	l.wake()
}

// end ends the log. Its readers have missed changes, and go on in its successor. If there is none,
// they get the error.
func (l *changeLog[C]) end(successor *changeLog[C], err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.successor, l.err = successor, err
	l.wake()
}

// next returns the successor of the log, or why there is none. It returns nothing if the log has
// not ended.
func (l *changeLog[C]) next() (*changeLog[C], error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.successor, l.err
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

// After returns the changes after a position, at most limit of them, and the position to go
// on from. If there are none yet, it waits for some, until ctx ends. ok is false if the log
// does not have all changes after that position.
func (l *changeLog[C]) After(ctx context.Context, p Position, limit int) (changes []placed[C], next Position, ok bool) {
	for {
		l.mu.Lock()
		if p.Before(l.from) || l.successor != nil || l.err != nil {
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

// firstAfter returns the place of the first change after p. The caller holds mu.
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
