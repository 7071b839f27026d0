package limit

import (
	"context"
	"sync"
)

// atOnce is how many tasks may run at once. It is low because they share the CPUs with heartbeats.
const atOnce = 2

// Turns limits how many CPU-heavy tasks run at once, and is fair between identities. For example,
// if one identity submits a thousand tasks, another one waits for a few of them, not for all.
//
// Use a separate Turns for tasks that wait for the network, for example for a leader. They would
// otherwise block local tasks.
type Turns struct {
	running chan struct{} // has one element for each running task

	mu sync.Mutex // guards of
	of map[string]*places
}

// places is one identity's semaphore. It limits how many of that identity's tasks run or queue for
// Turns.running.
type places struct {
	taken   chan struct{}
	callers int // calls of Take whose tasks have not finished
}

// NewTurns makes a Turns.
func NewTurns() *Turns {
	return &Turns{running: make(chan struct{}, atOnce), of: make(map[string]*places)}
}

// Take waits until the identity's task may run. done must be called when the work is done. If ctx
// ends first, Take returns the cause.
func (t *Turns) Take(ctx context.Context, identity string) (done func(), err error) {
	p := t.enter(identity)
	if err := wait(ctx, p.taken); err != nil {
		t.leave(identity)
		return nil, err
	}
	if err := wait(ctx, t.running); err != nil {
		<-p.taken
		t.leave(identity)
		return nil, err
	}
	return func() {
		<-t.running
		<-p.taken
		t.leave(identity)
	}, nil
}

func wait(ctx context.Context, taken chan<- struct{}) error {
	select {
	case taken <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *Turns) enter(identity string) *places {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.of[identity]
	if p == nil {
		p = &places{taken: make(chan struct{}, atOnce)}
		t.of[identity] = p
	}
	p.callers++
	return p
}

func (t *Turns) leave(identity string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.of[identity]
	if p.callers--; p.callers == 0 {
		delete(t.of, identity)
	}
}
