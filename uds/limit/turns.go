package limit

import (
	"context"
	"sync"
)

// atOnce is how many tasks may run at once. It is low because they share the CPUs with heartbeats.
const atOnce = 2

// Turns limits how many CPU-heavy tasks run at once, and is fair between queues. For example, if
// one user's queue has a thousand tasks, another user waits for a few of them, not for all.
//
// Use a separate Turns for tasks that wait for the network, for example for a leader. They would
// otherwise block local tasks.
type Turns struct {
	running chan struct{} // has one element for each running task

	mu sync.Mutex // guards of
	of map[string]*places
}

// places is one queue's semaphore. It limits how many of that queue's tasks run, or wait further on.
type places struct {
	taken   chan struct{}
	callers int // calls of Take whose tasks have not finished
}

// NewTurns makes a Turns.
func NewTurns() *Turns {
	return &Turns{running: make(chan struct{}, atOnce), of: make(map[string]*places)}
}

// Take waits in each of the queues, one after another, until the task may run. done must be called when the work is
// done. If ctx ends first, Take returns the cause.
func (t *Turns) Take(ctx context.Context, queues ...string) (done func(), err error) {
	if len(queues) == 0 {
		if err := wait(ctx, t.running); err != nil {
			return nil, err
		}
		return func() { <-t.running }, nil
	}
	p := t.enter(queues[0])
	if err := wait(ctx, p.taken); err != nil {
		t.leave(queues[0])
		return nil, err
	}
	leave := func() { <-p.taken; t.leave(queues[0]) }
	rest, err := t.Take(ctx, queues[1:]...)
	if err != nil {
		leave()
		return nil, err
	}
	return func() { rest(); leave() }, nil
}

func wait(ctx context.Context, taken chan<- struct{}) error {
	select {
	case taken <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *Turns) enter(queue string) *places {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.of[queue]
	if p == nil {
		p = &places{taken: make(chan struct{}, atOnce)}
		t.of[queue] = p
	}
	p.callers++
	return p
}

func (t *Turns) leave(queue string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.of[queue]
	if p.callers--; p.callers == 0 {
		delete(t.of, queue)
	}
}
