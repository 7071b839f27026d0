package sim

import (
	"container/heap"
	"time"
)

// courier runs everything that the world has planned for a certain time, in the order of
// these times, on one goroutine. A timer and a goroutine for each message would cost more
// than the message itself. World.mu guards it.
type courier struct {
	errands errands
	n       uint64
	timer   *time.Timer
}

// errand is a scheduled function. It must not block.
type errand struct {
	at time.Duration
	n  uint64 // if two errands have the same time, the one with the lower n runs first
	do func()
}

type errands []errand

func (e errands) Len() int { return len(e) }
func (e errands) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].n < e[j].n
}
func (e errands) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *errands) Push(x any)   { *e = append(*e, x.(errand)) }
func (e *errands) Pop() any {
	last := len(*e) - 1
	x := (*e)[last]
	(*e)[last] = errand{}
	*e = (*e)[:last]
	return x
}

// at makes the courier call do at a certain time. The caller holds mu, but do is called
// without any lock.
func (w *World) at(when time.Duration, do func()) {
	c := &w.courier
	c.n++
	heap.Push(&c.errands, errand{at: when, n: c.n, do: do})
	if c.errands[0].n == c.n {
		c.timer.Reset(when - w.Now())
	}
}

// carry runs on the courier's goroutine. It returns when the world is closed.
func (w *World) carry() {
	for range w.courier.timer.C {
		for {
			do, closed := w.due()
			if closed {
				return
			}
			if do == nil {
				break
			}
			do()
		}
	}
}

// due returns the next errand if its time has come. Otherwise it sets the timer, which
// wakes carry at that time.
func (w *World) due() (do func(), closed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := &w.courier
	switch {
	case w.closed:
		return nil, true
	case len(c.errands) == 0:
		return nil, false
	}
	if wait := c.errands[0].at - w.Now(); wait > 0 {
		c.timer.Reset(wait)
		return nil, false
	}
	return heap.Pop(&c.errands).(errand).do, false
}
