package raftlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/errortext"
)

// Locks are several locks that were taken together (Session.LockAll), sorted by name. A failed
// LockAll returns nil, which is never valid.
type Locks []*Lock

// initialKeepFor is the first value of collector.keepFor.
const initialKeepFor = 500 * time.Millisecond

// LockAll takes several locks, all or none, and waits for them until ctx ends. The order of the
// names does not matter, and a name that is given twice counts once. The options apply to each
// lock. The time of WithHoldAtMost begins when LockAll returns.
//
// LockAll waits in the queue of each lock that is held, in the order of the names. While it waits
// for one lock, it keeps the earlier locks for at most half a second at first, and then releases
// them. This prevents deadlocks with callers that lock in another order. The limit doubles after
// each timeout, so LockAll does not starve even if the locks are never all free at once.
//
// Do not call LockAll while you hold one of the locks: it would deadlock. Errors are those of Lock.
// ErrLost also means that one lock was lost while LockAll waited for another.
func (s *Session) LockAll(ctx context.Context, names []string, opts ...LockOption) (Locks, error) {
	t := startLockAllTrace(ctx, s.tracer, names)
	locks, err := within(ctx, limitOf(waitingCall, opts), func(ctx context.Context) (Locks, error) { return s.lockAll(ctx, names, opts, t) })
	t.end(err, names...)
	return locks, err
}

func (s *Session) lockAll(ctx context.Context, names []string, opts []LockOption, t *callTrace) (Locks, error) {
	if s.forked() {
		return nil, ErrForked
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	var atMost time.Duration
	for _, name := range names {
		r := newLockRequest(&raftlockv1.Acquire{Lock: name}, opts)
		if r.err != nil {
			return nil, fmt.Errorf("lock %s: %w", errortext.Quote(name), r.err)
		}
		atMost = r.atMost
	}
	c := &collector{session: s, trace: t, opts: opts, order: slices.Clone(names), held: map[string]*Lock{}, keepFor: initialKeepFor}
	err := c.collect(ctx)
	if err == nil {
		var locks Locks
		if locks, err = c.finish(names, atMost); err == nil {
			return locks, nil
		}
	}
	c.giveBack(names)
	return nil, err
}

// collector is one call of LockAll.
type collector struct {
	session *Session
	trace   *callTrace
	opts    []LockOption
	// order has all names, in locking order. While LockAll waits for a lock, it holds only locks that
	// are earlier in this order.
	order   []string
	held    map[string]*Lock
	keepFor time.Duration // how long the call keeps its locks while it waits for another one
}

// collect returns nil when it has taken all locks.
func (c *collector) collect(ctx context.Context) error {
	if len(c.order) == 0 {
		return nil
	}
	// Wait for the first lock before trying the others. Trying all at once would save a commit, but
	// would let a new caller take locks that an already queued caller needs.
	for next := c.order[0]; next != ""; {
		c.giveBack(c.order[slices.Index(c.order, next)+1:])
		err := c.waitFor(ctx, next)
		if err == nil {
			next, err = c.tryRest(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// start requests one of the locks.
func (c *collector) start(ctx context.Context, a *raftlockv1.Acquire) pendingAcquire {
	r := newLockRequest(a, c.opts)
	r.atMost = 0 // finish starts the maximum time, for all locks at once
	call := c.session.startAcquire(ctx, r, c.trace)
	call.part = true
	return call
}

// waitFor acquires one lock. After a timeout of up to keepFor, it releases the locks collected so
// far and keeps waiting.
func (c *collector) waitFor(ctx context.Context, name string) error {
	call := c.start(ctx, &raftlockv1.Acquire{Lock: name})
	if call.err == nil && len(c.held) > 0 {
		select {
		case <-call.lock.decided:
		case <-ctx.Done():
		case <-time.After(c.keepFor/2 + c.session.jitter(c.keepFor/2)):
			c.giveBack(c.order)
			if c.keepFor > initialKeepFor {
				// After repeated timeouts, acquire this lock first: its holders may lock in the opposite order,
				// and then no timeout is long enough. One timeout does not change the order, because callers
				// that share an order cannot deadlock.
				c.order = slices.Insert(slices.DeleteFunc(c.order, func(other string) bool { return other == name }), 0, name)
			}
			c.keepFor *= 2
		}
	}
	l, err := call.wait(ctx)
	if err == nil {
		c.held[name] = l
	}
	return err
}

func (s *Session) jitter(upper time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg.jitter(upper)
}

// tryRest calls TryLock for the remaining locks. It returns the first name that must be
// waited for, or "".
func (c *collector) tryRest(ctx context.Context) (busy string, err error) {
	rest := slices.DeleteFunc(slices.Clone(c.order), func(name string) bool { return c.held[name] != nil })
	for len(rest) > 0 && busy == "" && err == nil {
		var taken Locks
		taken, busy, err = c.tryTogether(ctx, rest)
		for _, l := range taken {
			c.held[l.name] = l
		}
		rest = rest[len(taken):]
	}
	return busy, err
}

// giveBack releases each of the named locks that the call holds.
func (c *collector) giveBack(names []string) {
	for _, name := range names {
		if l := c.held[name]; l != nil {
			l.Discard() // and not Unlock, which would keep a lock for its minimum time
			delete(c.held, name)
		}
	}
}

// finish returns the locks if all are still held, and starts the time of WithHoldAtMost.
func (c *collector) finish(names []string, atMost time.Duration) (Locks, error) {
	s := c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.clock()
	s.loseExpired(now)
	locks := Locks{}
	for _, name := range names {
		l := c.held[name]
		if err := l.notHeld(); err != nil {
			return nil, fmt.Errorf("lock %q: lost while the other locks were taken: %w", name, err)
		}
		locks = append(locks, l)
	}
	for _, l := range locks {
		l.returned = true
		s.startMaximumTime(l, atMost, now)
	}
	return locks, nil
}

// triesMax is the number of unanswered requests up to which LockAll pipelines its TryLock requests.
// Above it, LockAll sends one at a time. It is far below unansweredMax, so that concurrent calls do
// not reach that limit.
const triesMax = 64

func (s *Session) hasRoomForTries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unanswered)+len(s.giveBacks) < triesMax
}

// tryTogether pipelines TryLock requests, so that they can share a commit: at least one, and as
// many as triesMax allows. It returns the acquired locks. For the first failure it also returns the
// lock's name if it must be waited for, or else the error.
func (c *collector) tryTogether(ctx context.Context, names []string) (locks Locks, held string, err error) {
	var calls []pendingAcquire
	for _, name := range names[:min(len(names), triesMax)] {
		if len(calls) > 0 && !c.session.hasRoomForTries() {
			break
		}
		calls = append(calls, c.start(ctx, &raftlockv1.Acquire{Lock: name, Try: true}))
	}
	for _, call := range calls {
		switch l, failure := call.wait(ctx); {
		case failure == nil:
			locks = append(locks, l)
		case held != "" || err != nil: // an earlier name has failed already
		case errors.Is(failure, ErrHeld), errors.Is(failure, ErrQueueFull):
			held = call.name
		default:
			err = failure
		}
	}
	return locks, held, err
}

// Unlock releases all locks at the same time, each as Lock.Unlock does, and returns all errors
// joined.
func (l Locks) Unlock(ctx context.Context) error {
	errs := make([]error, len(l))
	var releases sync.WaitGroup
	for i, lock := range l {
		releases.Go(func() { errs[i] = lock.Unlock(ctx) })
	}
	releases.Wait()
	return errors.Join(errs...)
}

// Valid reports whether all locks are held now.
func (l Locks) Valid() bool {
	return l != nil && !slices.ContainsFunc(l, func(lock *Lock) bool { return !lock.Valid() })
}

// Context returns a context that ends as soon as one of the locks is lost or unlocked;
// context.Cause tells why. It has the values of the context given to LockAll. Use it for work that
// needs all the locks.
func (l Locks) Context() context.Context {
	if l == nil {
		ended, end := context.WithCancelCause(context.Background())
		end(ErrNotHeld)
		return ended
	}
	if len(l) == 0 {
		return context.Background()
	}
	ctx := l[0].Context()
	for _, lock := range l[1:] {
		ctx = lock.endWith(ctx)
	}
	return ctx
}

// endWith returns a context that ends with ctx or with the lock. The context carries the lock, for
// LockAgain.
func (l *Lock) endWith(ctx context.Context) context.Context {
	ctx, end := context.WithCancelCause(context.WithValue(ctx, heldKey{l.name}, l))
	if l.ctx.Err() != nil {
		end(context.Cause(l.ctx)) // end it now: AfterFunc runs asynchronously
	}
	context.AfterFunc(l.ctx, func() { end(context.Cause(l.ctx)) })
	return ctx
}
