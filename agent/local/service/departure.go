package service

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/local/plain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// releaseLinger is how long a release goes on after its request was cancelled. It is short, so that
// abandoned releases do not pile up while there is no leader.
const releaseLinger = time.Second

// releaser describes the caller of a release, and returns the release's context. If the socket can
// tell when the caller has gone, that context outlasts the caller: the release is still applied where
// that is safe, and its outcome reaches the audit log and the quotas.
func (s *API) releaser(request context.Context, q *api.ReleaseRequest) (context.Context, context.CancelFunc, plain.Releaser) {
	by := plain.Releaser{NoToken: q.Token == 0}
	if s.cfg.Departure != nil {
		by.Departure = s.cfg.Departure(request)
	}
	ctx, cancel := bounded(request)
	if by.Departure == nil {
		return ctx, cancel, by
	}
	defer cancel()
	deadline, _ := ctx.Deadline()
	lingering, end := context.WithDeadline(context.WithoutCancel(request), deadline)
	stop := context.AfterFunc(request, func() { time.AfterFunc(releaseLinger, end) })
	return lingering, func() { stop(); end() }, by
}

// logAbandoned explains a lock that stays taken, since the caller of its release gets no answer.
func (s *API) logAbandoned(q *api.ReleaseRequest) {
	if suppressed, ok := s.abandoned.Count(q.Lock); ok {
		s.log.Warn("dropped a release whose caller has gone, because the owner may have taken the lock again; callers should wait for the answer",
			"lock", q.Lock, "owner", q.Owner, "suppressed", suppressed)
	}
}
