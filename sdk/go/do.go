package raftlock

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlock/raftlock/internal/errortext"
)

// Do waits for the lock as Client.Lock does, calls work, and releases the lock when work has returned or panicked.
//
//	err := client.Do(ctx, "report", func(ctx context.Context, lock *raftlock.Lock) error {
//		token, err := lock.Token() // send it with every write; the store refuses lower ones
//		...
//	}, raftlock.WithWaitAtMost(30*time.Second))
//
// The context of work ends with ctx, when the lock is lost or revoked, and at Client.Close; context.Cause says why.
// Neither ctx nor Close frees the lock before work has returned. ctx limits both the wait and the work, and
// WithWaitAtMost limits only the wait. To take the same lock inside work, give its context to LockAgain.
// docs/work.md says what is logged.
//
// Do returns the error of work. If the lock was lost, the error matches ErrLost, even if work has returned nil.
// The work's writes may have been committed then. If work was not called, the error is one of Client.Lock.
func (c *Client) Do(ctx context.Context, name string, work func(ctx context.Context, lock *Lock) error, opts ...LockOption) error {
	lock, err := c.takeForWork(ctx, waitingCall, name, work, opts)
	if err == nil {
		_, err = c.runWork(ctx, lock, work)
	}
	return err
}

// TryDo is Do, but does not wait for a holder: if the lock is taken, it returns false and no error. ran reports
// whether work was called. Like TryLock, it waits for the agent and the cluster.
func (c *Client) TryDo(ctx context.Context, name string, work func(ctx context.Context, lock *Lock) error, opts ...LockOption) (ran bool, err error) {
	lock, err := c.takeForWork(ctx, tryCall, name, work, opts)
	switch {
	case errors.Is(err, ErrHeld):
		return false, nil
	case err != nil:
		return false, err
	}
	return c.runWork(ctx, lock, work)
}

func (c *Client) takeForWork(ctx context.Context, kind callKind, name string, work func(context.Context, *Lock) error, opts []LockOption) (*Lock, error) {
	if work == nil {
		return nil, fmt.Errorf("lock %s: %w", errortext.Quote(name), invalid("the work is nil"))
	}
	if err := c.work.Closed(); err != nil {
		return nil, fmt.Errorf("lock %s: %w", errortext.Quote(name), err)
	}
	defer c.work.WatchWait(name)()
	return c.take(ctx, exclusiveLock, kind, name, opts)
}

// runWork calls work under a lock that was just granted, and releases the lock.
func (c *Client) runWork(ctx context.Context, lock *Lock, work func(context.Context, *Lock) error) (ran bool, err error) {
	w, err := c.work.Begin(ctx, lock, fmt.Errorf("%v: %w", lock, ErrRevoked))
	if err != nil {
		lock.Discard() // and not Unlock, which would keep it for its minimum time
		return false, fmt.Errorf("%v: %w", lock, err)
	}
	defer func() {
		_, ended := lock.Token()
		err = withCause(err, context.Cause(w.Context()))
		w.End(ctx)
		// After any other error, the session goes on releasing the lock. Close can end the session before the
		// release is answered, and that is no loss either.
		if lost := lock.Unlock(ctx); errors.Is(lost, ErrLost) && (errors.Is(ended, ErrLost) || c.work.Closed() == nil) {
			err = withLoss(err, lost)
		}
	}()
	return true, work(w.Context(), lock)
}

// withCause adds why the work was told to stop to an error that says only "context canceled".
func withCause(err, cause error) error {
	if cause == nil || !errors.Is(err, context.Canceled) || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", err, cause)
}

// withLoss makes the work's error, which may be nil, match ErrLost.
func withLoss(err, lost error) error {
	if err == nil {
		return lost
	}
	if errors.Is(err, ErrLost) {
		return err
	}
	return errors.Join(err, lost)
}
