package raftlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Locks are several locks that were taken together (Session.LockAll).
type Locks []*Lock

// LockAll takes several locks, all or none, and waits for them until ctx ends. The order of the
// names does not matter, and a name that is given twice counts once. The options apply to each
// lock.
//
// Callers of LockAll never wait for each other while they hold some of the locks, so they cannot
// block each other for ever. LockAll waits for one lock, and then tries the others, many at a time.
// If one of those is held, it gives all of them back and waits for that one. So callers that want
// only one of the locks can get ahead of it.
//
// Do not call LockAll while you hold one of the locks: it would wait for you. Errors are those
// of Lock.
func (s *Session) LockAll(ctx context.Context, names []string, opts ...LockOption) (Locks, error) {
	names = slices.Clone(names)
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) == 0 {
		return nil, nil
	}
	// It would save a commit to try the first lock too. But then a caller who wants the same locks as
	// one in the queue would take some of them away from it, and the queue would not decide the order.
	awaited := names[0]
	for round := 0; ; round++ {
		locks, held, err := s.tryAll(ctx, awaited, names, opts)
		if err != nil || held == "" {
			return locks, err
		}
		awaited = held
		if round > 0 {
			s.pauseBeforeRound(ctx, round)
		}
	}
}

// tryAll waits for one lock, and tries the others. If it cannot get one of them, it gives all
// locks back. If that is because somebody else holds it, tryAll returns its name.
func (s *Session) tryAll(ctx context.Context, awaited string, names []string, opts []LockOption) (locks Locks, held string, err error) {
	defer func() {
		if err != nil || held != "" {
			for _, l := range locks {
				l.Discard() // and not Unlock, which would keep a lock for its minimum time
			}
			locks = nil
		}
	}()
	l, err := s.Lock(ctx, awaited, opts...)
	if err != nil {
		return nil, "", err
	}
	locks = append(locks, l)
	rest := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == awaited })
	for len(rest) > 0 {
		taken, held, err := s.tryTogether(ctx, rest, opts)
		if locks = append(locks, taken...); err != nil || held != "" {
			return locks, held, err
		}
		rest = rest[len(taken):]
	}
	for _, l := range locks {
		if _, err := l.Token(); err != nil {
			return locks, "", fmt.Errorf("lock %q: lost while the other locks were taken: %w", l.name, err)
		}
	}
	return locks, "", nil
}

// LockAll sends tries together until the session has triesMax unanswered requests. Above that, it sends
// one at a time. The value is far below unansweredMax, so that many callers do not reach that limit.
const triesMax = 64

func (s *Session) hasRoomForTries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unanswered)+len(s.giveBacks) < triesMax
}

// tryTogether sends tries for as many names as there is room for, at least one, and then waits for the
// answers. So the tries can share a commit. It returns the locks that it got, and what became of the first
// one that it did not get: its name if somebody else holds it, or else the error.
func (s *Session) tryTogether(ctx context.Context, names []string, opts []LockOption) (locks Locks, held string, err error) {
	var calls []pendingAcquire
	for _, name := range names[:min(len(names), triesMax)] {
		if len(calls) > 0 && !s.hasRoomForTries() {
			break
		}
		calls = append(calls, s.startAcquire(ctx, &raftlockv1.Acquire{Lock: name, Try: true}, opts))
	}
	for _, call := range calls {
		switch l, failure := call.wait(ctx); {
		case failure == nil:
			locks = append(locks, l)
		case held != "" || err != nil: // an earlier name has failed already
		case errors.Is(failure, ErrHeld):
			held = call.name
		default:
			err = failure
		}
	}
	return locks, held, err
}

// pauseBeforeRound waits for a short random time. Without it, two callers that each have the
// lock that the other one tries could give them back and take them again in step, for ever.
func (s *Session) pauseBeforeRound(ctx context.Context, round int) {
	s.mu.Lock()
	pause := s.cfg.jitter(min(redialMax, redialMin<<min(round, 5)))
	s.mu.Unlock()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	case <-s.done:
	}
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
	return !slices.ContainsFunc(l, func(lock *Lock) bool { return !lock.Valid() })
}

// Context returns a context that ends as soon as one of the locks is lost or unlocked;
// context.Cause tells why. It has the values of the context given to LockAll. Let the work that
// needs all locks end with it.
func (l Locks) Context() context.Context {
	if len(l) == 0 {
		return context.Background()
	}
	ctx := l[0].Context()
	for _, lock := range l[1:] {
		ctx = lock.endWith(ctx)
	}
	return ctx
}

// endWith returns a context that ends with ctx or with the lock. LockAgain finds the lock in it.
func (l *Lock) endWith(ctx context.Context) context.Context {
	ctx, end := context.WithCancelCause(context.WithValue(ctx, heldKey{l.name}, l))
	context.AfterFunc(l.ctx, func() { end(context.Cause(l.ctx)) })
	return ctx
}
