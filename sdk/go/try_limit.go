package raftlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// tryLimitMin is the shortest limit that limitTry sets, so that a try outlasts a change of the leader.
const tryLimitMin = 5 * time.Second

// limitTry makes a try with this minimum time. Unless ctx has a deadline, it gives up after half that time:
// a try that comes after another host's minimum time has ended would run the same job again.
func limitTry[T any](ctx context.Context, atLeast time.Duration, try func(context.Context) (T, error)) (T, error) {
	if _, limited := ctx.Deadline(); limited || atLeast <= 0 {
		return try(ctx)
	}
	limit := max(atLeast/2, tryLimitMin)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	taken, err := try(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w (a try with a minimum time of %v gives up after %v, unless its context has a deadline)", err, atLeast, limit)
	}
	return taken, err
}

// minimumTimeOf returns the time of WithHoldAtLeast among these options, or 0.
func minimumTimeOf(opts []LockOption) time.Duration {
	if len(opts) == 0 {
		return 0
	}
	return toDuration(newLockRequest(&raftlockv1.Acquire{}, opts).acquire.Terms.GetLeastNanos())
}
