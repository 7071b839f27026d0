package service

import (
	"context"
	"errors"
	"sync"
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
	ctx, cancel := Bounded(request)
	if by.Departure == nil {
		return ctx, cancel, by
	}
	defer cancel()
	deadline, _ := ctx.Deadline()
	lingering, end := context.WithDeadline(context.WithoutCancel(request), deadline)
	stop := context.AfterFunc(request, func() { time.AfterFunc(releaseLinger, end) })
	return lingering, func() { stop(); end() }, by
}

// hasGone reports whether the caller of a release has left without its answer.
func hasGone(request context.Context, by plain.Releaser) bool {
	if by.Departure == nil {
		return errors.Is(request.Err(), context.Canceled)
	}
	_, gone := by.Departure()
	return gone
}

// goneBeforeAnswer reports whether the caller of an acquire has left. It looks as late as it can, because the lock
// stays taken if the caller leaves between this and the answer.
func (s *API) goneBeforeAnswer(request context.Context) (gone bool) {
	if s.cfg.Departure == nil {
		return false
	}
	s.cfg.PrepareAnswer(request)
	if departure := s.cfg.Departure(request); departure != nil {
		_, gone = departure()
	}
	return gone
}

// unfinished reports whether a release has failed only for lack of time or room. Its read times out a little before ctx.
func unfinished(ctx context.Context, err error) bool {
	deadline, _ := ctx.Deadline()
	return err != nil && (ctx.Err() != nil || time.Until(deadline) <= answerMargin || isFor(err, api.Reason_REASON_QUEUE_FULL))
}

// lingeringPause is the time between two attempts of a release that has no caller.
const lingeringPause = 250 * time.Millisecond

// lingeringMax limits the releases that go on without a caller. It leaves half of package plain's
// limit for releases and renewals to callers that wait.
const lingeringMax = 4096

// lingeringReleases has the releases that go on without a caller.
type lingeringReleases struct {
	mu  sync.Mutex // guards all
	all map[lingeringRelease]struct{}
}

type lingeringRelease struct {
	lock, owner string
	token       uint64
}

// add reports whether x is new, and whether there is room for it. If both are true, it adds x.
func (o *lingeringReleases) add(x lingeringRelease) (isNew, fits bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, have := o.all[x]; have || len(o.all) >= lingeringMax {
		return !have, false
	}
	if o.all == nil {
		o.all = map[lingeringRelease]struct{}{}
	}
	o.all[x] = struct{}{}
	return true, true
}

func (o *lingeringReleases) remove(x lingeringRelease) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.all, x)
}

// finishRelease goes on with a release that names a token, and whose caller has gone or has run out of time.
// It ends when a leader answers or the agent stops.
func (s *API) finishRelease(request context.Context, q *api.ReleaseRequest) {
	x := lingeringRelease{q.Lock, q.Owner, q.Token}
	if isNew, fits := s.lingering.add(x); !fits {
		if isNew {
			s.logAbandoned(q.Lock, q.Owner)
		}
		return
	}
	s.serving.Go(func() {
		defer s.lingering.remove(x)
		by := plain.Releaser{Departure: func() (uint64, bool) { return 0, true }}
		for again := true; again; {
			ctx, cancel := Bounded(context.WithoutCancel(request))
			_, err := s.release(ctx, q, by)
			again = unfinished(ctx, err)
			cancel()
			if again {
				time.Sleep(lingeringPause)
			}
		}
	})
}

// logAbandoned explains a lock that stays taken, since the caller of its release gets no answer.
func (s *API) logAbandoned(lock, owner string) {
	if suppressed, ok := s.abandoned.Count(lock); ok {
		s.log.Warn("dropped a release whose caller has gone, because the owner may have taken the lock again; callers should send the token, and wait for the answer",
			"lock", lock, "owner", owner, "suppressed", suppressed)
	}
}
