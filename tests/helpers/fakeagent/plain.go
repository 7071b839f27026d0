package fakeagent

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// plainTTL is the TTL of a lock without a session if the request has none.
const plainTTL = 30 * time.Second

// Refuse makes the agent refuse, with the reason, requests without a session, Status, and
// the acquires of sessions. UNSPECIFIED ends that.
func (a *Agent) Refuse(reason api.Reason) { a.With(func() { a.refuses = reason }) }

// RefuseAcquires is Refuse with a text for acquires in sessions.
func (a *Agent) RefuseAcquires(reason api.Reason, text string) {
	a.Refuse(reason)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refusalText = text
}

// Acquire takes a lock without a session. Such locks do not expire here.
func (a *Agent) Acquire(ctx context.Context, r *api.AcquireRequest) (*api.AcquireResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.refusal(); err != nil {
		return nil, err
	}
	ttl := plainTTL
	if r.TtlNanos != nil {
		ttl = time.Duration(*r.TtlNanos)
	}
	c := a.holder(r.Lock)
	if c == nil || c.owner != r.Owner || c.id != r.RequestId {
		c = &Request{owner: r.Owner, id: r.RequestId, priority: r.Priority, metadata: r.Metadata}
		if a.take(c, r.Lock, 0, r.GetWaitNanos() == 0); !a.turn(ctx, c, time.Duration(r.GetWaitNanos())) {
			return nil, refused(codes.Aborted, api.Reason_REASON_HELD, "somebody else holds it")
		}
	}
	c.ttl = max(c.ttl, ttl)
	return &api.AcquireResponse{Lock: a.plainLock(c, true)}, nil
}

// turn waits until c holds its lock, and returns false if the wait ends before that. The mutex
// is unlocked during the wait.
func (a *Agent) turn(ctx context.Context, c *Request, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	waits := func() bool { return c.Standing.State == api.Standing_STATE_WAITING }
	a.mu.Unlock()
	_ = a.Await(ctx, func([]string) bool { return !waits() })
	a.mu.Lock()
	if waits() {
		a.leave(c, api.Reason_REASON_CANCELLED)
		a.note("cancel")
	}
	return c.Standing.State == api.Standing_STATE_HELD
}

// Renew renews a lock without a session.
func (a *Agent) Renew(_ context.Context, r *api.RenewRequest) (*api.RenewResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, err := a.heldBy(r.Lock, r.Owner, r.Token)
	if err != nil {
		return nil, err
	}
	if r.TtlNanos != nil {
		c.ttl = max(c.ttl, time.Duration(*r.TtlNanos))
	}
	a.note("renew %s %d", r.Lock, c.Standing.Token)
	return &api.RenewResponse{Lock: a.plainLock(c, true)}, nil
}

// Release releases a lock without a session.
func (a *Agent) Release(_ context.Context, r *api.ReleaseRequest) (*api.ReleaseResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, err := a.heldBy(r.Lock, r.Owner, r.Token)
	if err != nil {
		a.note("no release %s", r.Lock)
		return nil, err
	}
	defer a.leave(c, api.Reason_REASON_RELEASED)
	return &api.ReleaseResponse{Lock: a.plainLock(c, false)}, nil
}

func (a *Agent) heldBy(name, owner string, token uint64) (*Request, error) {
	if err := a.refusal(); err != nil {
		return nil, err
	}
	c := a.holder(name)
	switch {
	case c == nil:
		return nil, refused(codes.FailedPrecondition, api.Reason_REASON_NOT_HELD, "nobody holds it")
	case c.owner != cmp.Or(owner, c.owner):
		return nil, refused(codes.PermissionDenied, api.Reason_REASON_NOT_OWNER, "somebody else holds it")
	case c.Standing.Token != cmp.Or(token, c.Standing.Token):
		return nil, refused(codes.FailedPrecondition, api.Reason_REASON_STALE_TOKEN, "it is held under another token")
	}
	return c, nil
}

func (a *Agent) plainLock(c *Request, held bool) *api.PlainLock {
	p := &api.PlainLock{Lock: c.Standing.Lock, Owner: c.owner, Token: c.Standing.Token, TtlNanos: uint64(c.ttl)}
	if left := holderShare(c.ttl); held {
		p.DeadlineNanos, p.ExpiresUnixNanos = uint64(a.Now()+left), time.Now().Add(left).UnixNano()
	}
	return p
}

// refusal returns the error that Refuse has set. The mutex must be held.
func (a *Agent) refusal() error {
	if a.refuses == api.Reason_REASON_UNSPECIFIED {
		return nil
	}
	return refused(codes.Unavailable, a.refuses, "as the test wants")
}

func refused(code codes.Code, reason api.Reason, words string) error {
	st, err := status.New(code, words).WithDetails(&errdetails.ErrorInfo{
		Domain: "raftlock", Reason: reason.String()[len("REASON_"):], Metadata: map[string]string{"applied": "no"}})
	if err != nil {
		return err
	}
	return st.Err()
}

// noteTerms adds an event such as "terms a SHARED 0 0s": the mode, the permits and the minimum
// time. The mutex must be held.
func (a *Agent) noteTerms(lock string, t *api.Terms) {
	a.note("terms %s %s %d %v", lock, t.Mode.String()[len("MODE_"):], t.Permits, time.Duration(t.LeastNanos))
}

// Take is Acquire with terms. It notes them and repeats the mode, but the lock is exclusive.
func (a *Agent) Take(ctx context.Context, r *api.TakeRequest) (*api.AcquireResponse, error) {
	a.mu.Lock()
	a.noteTerms(r.Acquire.Lock, r.Terms)
	a.mu.Unlock()
	answer, err := a.Acquire(ctx, r.Acquire)
	if err == nil {
		answer.Lock.Mode = r.Terms.Mode
	}
	return answer, err
}
