package cli

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/traceparent"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// repeatPause is the time between two attempts of one wait.
const repeatPause = 100 * time.Millisecond

// acquireOrWait is Client.Acquire, but a wait goes on when its agent stops, and when its grant has
// expired while this process was paused. The wait's limit counts from the start. Every attempt has
// req's request id, which must be set, so the wait keeps its place if its lease has lasted.
// refused is true while the agent's latest answer is QUEUE_FULL, as during a drain.
func acquireOrWait(
	ctx context.Context, c *raftlock.Client, req raftlock.PlainAcquire, refused *atomic.Bool,
) (raftlock.PlainLock, error) {
	if req.Wait == 0 {
		return c.Acquire(traceparent.Continue(ctx), req)
	}
	until := time.Now().Add(req.Wait)
	for repeated := false; ; repeated = true {
		l, err := c.Acquire(traceparent.Continue(ctx), req)
		refused.Store(errors.Is(err, raftlock.ErrQueueFull))
		if failed, ok := errors.AsType[*raftlock.Error](err); ok && repeated && !errors.Is(err, raftlock.ErrHeld) {
			failed.Applied = raftlock.AppliedUnknown // an earlier attempt may have got the lock
			err = explained{fmt.Sprintf("acquire %q: %v", req.Lock, failed), err}
		}
		switch {
		case err == nil && (l.Valid() || time.Since(l.Expires)+l.TTL < req.HoldAtLeast):
			return l, nil // if the lease has expired, the minimum time still excludes others, and would block a retry
		case repeated && errors.Is(err, context.DeadlineExceeded):
			return l, exit(exitcode.NotAcquired, fmt.Errorf("%w; the wait was interrupted", err))
		case err == nil:
			// If the agent reads another clock, the deadline counts from the start of the wait. A renewal shows
			// whether the lock is still held.
			if renewed, err := c.Renew(ctx, raftlock.PlainRenew{Lock: l.Name, Owner: l.Owner, Token: l.Token}); err == nil && renewed.Valid() {
				return renewed, nil
			}
			err = exit(exitcode.NotAcquired, fmt.Errorf("acquire %q: the lock was granted, but expired while this process was paused; try again", req.Lock))
		case !isRetryable(err, repeated):
			return l, err
		}
		if req.Wait = time.Until(until) - repeatPause; req.Wait <= 0 {
			return raftlock.PlainLock{}, err
		}
		if !sleep.For(ctx, repeatPause) {
			return raftlock.PlainLock{}, err
		}
	}
}

// isRetryable reports whether a wait goes on after err. A stopping agent answers NO_LEADER. After a
// restart all waiters return at once, so a retry also tolerates QUEUE_FULL and RATE_LIMITED.
func isRetryable(err error, repeated bool) bool {
	if errors.Is(err, raftlock.ErrNoLeader) || errors.Is(err, raftlock.ErrNoQuorum) {
		return true
	}
	return repeated && (errors.Is(err, raftlock.ErrQueueFull) || errors.Is(err, raftlock.ErrRateLimited))
}
