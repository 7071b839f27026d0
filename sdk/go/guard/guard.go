package guard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// These are the errors with which a guard can fail; compare with errors.Is.
var (
	// ErrStale: a higher token was seen before. The holder has lost the lock and must
	// stop. The chain contains a *StaleError with both tokens.
	ErrStale = errors.New("stale token")
	// ErrInvalid: the resource's name or the token is not allowed. Nothing was
	// remembered; do not retry.
	ErrInvalid = errors.New("invalid")
	// ErrFull: the guard has reached its limit of resources (WithMaxResources). Nothing was
	// remembered.
	ErrFull = errors.New("too many resources")
	// ErrClosed: the guard was closed.
	ErrClosed = errors.New("guard is closed")
	// ErrFailed: a write to the file failed, in this call or earlier. The token may have
	// been remembered, but do not perform the protected write. Open the file again.
	ErrFailed = errors.New("guard failed")
	// ErrInUse: another guard has the file open.
	ErrInUse = errors.New("in use by another guard")
	// ErrCorrupt: the file was not written by a guard, or tokens that were accepted earlier are
	// damaged.
	ErrCorrupt = errors.New("corrupt")
)

// StaleError is an ErrStale with the details.
type StaleError struct {
	Resource       string
	Token, Highest uint64
}

// Error names the resource and both tokens.
func (e *StaleError) Error() string {
	return fmt.Sprintf("stale token %d for %q: %d was seen", e.Token, e.Resource, e.Highest)
}

// Unwrap lets errors.Is find ErrStale.
func (e *StaleError) Unwrap() error { return ErrStale }

const (
	resourceBytesMax = 1024
	// slowWrite is how long a write runs before it is logged.
	slowWrite = 10 * time.Second
	// DefaultMaxResources is the limit if WithMaxResources is not used.
	DefaultMaxResources = 1_000_000
)

// Option changes a default of Open or InMemory.
type Option func(*Guard)

// WithMaxResources sets how many resources are remembered at most, which limits memory
// and the file's size. A file with more resources can still be opened, but new resources are
// refused. If n is negative, Open fails with ErrInvalid, and so does every check of a guard from
// InMemory.
func WithMaxResources(n int) Option { return func(g *Guard) { g.maxResources = n } }

// turn is a mutex for one resource. Waiting for it can be cancelled.
type turn struct {
	// resource is a copy of the name, because servers such as Fiber reuse the memory of a request's strings.
	// The guard keeps only this copy, even for a known resource: assigning to a map replaces its key too.
	resource string
	free     chan struct{} // capacity 1; holds a value while nobody has the turn
	callers  int           // how many callers have the turn or wait for it
}

// Guard remembers the highest token of each resource. All methods are safe from any
// goroutine.
type Guard struct {
	maxResources int
	log          *log // nil: in memory only

	mu          sync.Mutex // guards everything below; not held during I/O or Do's callback
	changed     sync.Cond  // signalled when lastSynced, writing or err changes
	highest     map[string]uint64
	turns       map[string]*turn
	batch       []record // the batch that is being collected
	batchBytes  int      // the size of that batch in bytes
	batchNumber uint64   // the number of that batch, from 1
	lastSynced  uint64   // the number of the last batch on disk
	writing     bool     // a caller is using the log
	closed      bool
	closing     chan struct{} // made by the first Close, closed when it is done
	writes      int           // running calls of Do
	releaseDue  bool          // the guard is closed, and the file is released when no Do runs
	err         error         // why nothing more can be written
}

// InMemory returns a guard that forgets its tokens when the process ends. It suits tests, and
// resources that end with the process. For all others, use Open.
func InMemory(opts ...Option) *Guard {
	g := &Guard{maxResources: DefaultMaxResources, highest: map[string]uint64{}, turns: map[string]*turn{}}
	g.changed.L = &g.mu
	for _, o := range opts {
		o(g)
	}
	if g.maxResources < 0 {
		g.err = fmt.Errorf("%w: WithMaxResources: the number must not be negative, got %d", ErrInvalid, g.maxResources)
	}
	return g
}

// Check accepts the token if no higher one was seen for the resource, and remembers it.
// If the guard has a file, the token is on disk before Check returns. Check waits while a
// Do of the same resource is running. Errors: ErrStale, ErrInvalid, ErrFull, ErrClosed,
// ErrFailed. Repeating is safe.
func (g *Guard) Check(resource string, token uint64) error {
	return g.do(context.Background(), resource, token, func(string) error { return nil })
}

// Do checks the token and, if it is accepted, runs write. Until write has returned, no
// other token of this resource is checked, so writes happen in the order of their tokens.
// If another write of this resource is running, Do waits for it until ctx ends.
//
// The context of write has the values of ctx, but neither its deadline nor its cancellation: a
// store can still apply a cancelled write, after the next holder's. So a write that hangs blocks its
// resource, as does one that calls Check or Do for it. After 10 s, that is logged to slog.Default().
//
// Do returns ctx's error if it ended before the write's turn, the errors of Check, or what write
// returned. If write fails, the token stays accepted.
func (g *Guard) Do(ctx context.Context, resource string, token uint64, write func(context.Context) error) error {
	g.countWrites(1)
	defer g.countWrites(-1)
	return g.do(ctx, resource, token, func(resource string) error {
		ctx := context.WithoutCancel(ctx)
		slow := time.AfterFunc(slowWrite, func() {
			slog.WarnContext(ctx, "a guarded write still runs, and blocks all other writes to its resource",
				"resource", resource, "token", token, "after", slowWrite)
		})
		defer slow.Stop()
		return write(ctx)
	})
}

// countWrites adds n to the number of running calls of Do. If the guard was closed meanwhile, the
// last call to return releases the file.
func (g *Guard) countWrites(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writes += n
	_ = g.releaseFile() // no caller is left for the error: Close has returned
}

// releaseFile closes the file once the guard is closed and no Do is running. The caller holds mu.
func (g *Guard) releaseFile() error {
	if !g.releaseDue || g.writes > 0 {
		return nil
	}
	g.releaseDue = false
	return g.log.close()
}

// do calls write in the resource's turn, with the guard's own copy of the name.
func (g *Guard) do(ctx context.Context, resource string, token uint64, write func(resource string) error) error {
	if token == 0 {
		return fmt.Errorf("check %q: %w: the token must be at least 1, got 0", resource, ErrInvalid)
	}
	t, err := g.takeTurn(ctx, resource)
	if err != nil {
		return fmt.Errorf("check %q: %w", resource, err)
	}
	defer g.endTurn(t)
	if err := g.accept(record{t.resource, token}); err != nil {
		return fmt.Errorf("check %q: %w", resource, err)
	}
	return write(t.resource)
}

// Highest returns the highest token that was seen for the resource, or 0 if there was
// none. That token may not be on disk yet.
func (g *Guard) Highest(resource string) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.highest[resource]
}

// Forget removes a resource, to make room. Danger: afterwards any token is accepted for
// this resource. So use Forget only if the resource is gone for good, or if no holder of
// an old token is still alive. Errors: ErrInvalid, ErrClosed, ErrFailed.
func (g *Guard) Forget(resource string) error {
	t, err := g.takeTurn(context.Background(), resource)
	if err != nil {
		return fmt.Errorf("forget %q: %w", resource, err)
	}
	defer g.endTurn(t)
	g.mu.Lock()
	defer g.mu.Unlock()
	if err = g.checkOpen(); err == nil {
		err = g.store(record{t.resource, forgotten})
	}
	if err != nil {
		return fmt.Errorf("forget %q: %w", resource, err)
	}
	return nil
}

// Close waits for checks that are in progress, and releases the file. Later checks fail
// with ErrClosed. Safe to repeat.
//
// Close does not wait for a running callback of Do, but the file stays locked until the callback
// returns. Otherwise another guard could accept a newer token, whose write could overtake this one.
func (g *Guard) Close() error {
	g.mu.Lock()
	if g.closed {
		g.mu.Unlock()
		<-g.closing
		return nil
	}
	defer g.mu.Unlock()
	g.closed, g.closing = true, make(chan struct{})
	defer close(g.closing)
	for g.err == nil && len(g.batch) > 0 || g.writing {
		g.changed.Wait()
	}
	g.releaseDue = g.log != nil
	return g.releaseFile()
}

// takeTurn locks the resource's mutex, waiting until ctx ends. endTurn unlocks it.
func (g *Guard) takeTurn(ctx context.Context, resource string) (*turn, error) {
	if len(resource) == 0 || len(resource) > resourceBytesMax {
		return nil, fmt.Errorf("%w: the resource name must have 1 to %d bytes, got %d", ErrInvalid, resourceBytesMax, len(resource))
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	g.mu.Lock()
	t := g.turns[resource]
	if t == nil {
		t = &turn{resource: strings.Clone(resource), free: make(chan struct{}, 1)}
		t.free <- struct{}{}
		g.turns[t.resource] = t
	}
	t.callers++
	g.mu.Unlock()
	select {
	case <-t.free:
		return t, nil
	case <-ctx.Done():
		g.leaveQueue(t)
		return nil, ctx.Err()
	}
}

func (g *Guard) endTurn(t *turn) {
	t.free <- struct{}{}
	g.leaveQueue(t)
}

func (g *Guard) leaveQueue(t *turn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t.callers--
	if t.callers == 0 {
		delete(g.turns, t.resource)
	}
}

// accept remembers the record's token unless a higher one was seen.
func (g *Guard) accept(r record) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	was, known := g.highest[r.resource]
	switch {
	case g.checkOpen() != nil:
		return g.checkOpen()
	case r.token < was:
		return &StaleError{Resource: r.resource, Token: r.token, Highest: was}
	case r.token == was:
		// The token is already on disk: the call that stored it held the resource's mutex until the
		// fsync.
		return nil
	case !known && len(g.highest) >= g.maxResources:
		return fmt.Errorf("%w: the guard has %d, which is the limit (WithMaxResources)", ErrFull, len(g.highest))
	}
	return g.store(r)
}

func (g *Guard) checkOpen() error {
	switch {
	case g.err != nil:
		return g.err
	case g.closed:
		return ErrClosed
	}
	return nil
}
