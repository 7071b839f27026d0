package raftlock

import (
	"context"
	"errors"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/trylimit"
)

// waitLimit is how long a lock call may take, whatever its context. The zero value is no limit.
type waitLimit struct {
	after   time.Duration
	atLeast time.Duration // the minimum time of a try, if that has set the limit
}

// limitOfTry returns the limit of a try with this minimum time.
func limitOfTry(atLeast time.Duration) waitLimit {
	if atLeast <= 0 {
		return waitLimit{}
	}
	return waitLimit{after: trylimit.Of(atLeast), atLeast: atLeast}
}

// limit returns the shorter of WithWaitAtMost and the limit of a try.
func (r lockRequest) limit() waitLimit {
	try := limitOfTry(toDuration(r.acquire.Terms.GetLeastNanos()))
	if r.acquire.Try && try.after > 0 && (r.waitAtMost == 0 || try.after < r.waitAtMost) {
		return try
	}
	return waitLimit{after: r.waitAtMost}
}

// limitOf returns the limit of a call with these options.
func limitOf(kind callKind, opts []LockOption) waitLimit {
	if len(opts) == 0 {
		return waitLimit{}
	}
	return newLockRequest(&raftlockv1.Acquire{Try: kind == tryCall}, opts).limit()
}

// within makes a lock call with a context that also ends at the limit.
func within[T any](ctx context.Context, limit waitLimit, call func(context.Context) (T, error)) (T, error) {
	if limit.after == 0 {
		return call(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, limit.after)
	defer cancel()
	taken, err := call(limited)
	if limit.atLeast > 0 && errors.Is(err, context.DeadlineExceeded) && !sameDeadline(ctx, limited) {
		err = trylimit.Explain(err, limit.atLeast)
	}
	return taken, err
}

// sameDeadline reports whether child has the deadline of ctx. Asking ctx.Err would not do, because the agent
// can see a deadline pass first.
func sameDeadline(ctx, child context.Context) bool {
	own, _ := ctx.Deadline()
	inherited, _ := child.Deadline()
	return own.Equal(inherited)
}
