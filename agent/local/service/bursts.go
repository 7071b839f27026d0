package service

// A burst of requests needs only time, so it waits at a gate before a limit would refuse it (design section 7).

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/raftlock/raftlock/agent/local/plain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

const (
	// shortMax is how many short requests a gate lets run at once. It is half of the leader's queue, as is the
	// largest window.
	shortMax = 2048
	// queuedLimitMin is the lowest Config.Concurrent at which requests wait. A lower one refuses bursts.
	queuedLimitMin = 256
)

// gates are the gates of one user. Renewals and releases have their own, so that nothing else delays them. So do
// the reads that correct a quota, because the acquire that needs them already has a place.
type gates struct{ requests, renewals, releases, recounts *gate }

func (s *API) gatesOf(identity string) *gates {
	if g, ok := s.gates.Load(identity); ok {
		return g.(*gates)
	}
	concurrent := s.cfg.Concurrent
	if concurrent < queuedLimitMin {
		concurrent = math.MaxInt
	}
	g, _ := s.gates.LoadOrStore(identity, &gates{
		requests: newGate(shortMax, concurrent),
		renewals: newGate(shortMax, math.MaxInt),
		releases: newGate(shortMax, math.MaxInt),
		recounts: newGate(shortMax, math.MaxInt),
	})
	return g.(*gates)
}

// holders stands for the connection of all acquires that renew a hold, so that they wait behind no burst of new ones.
type holders struct{}

// pass waits at a gate. Unless it fails, leave must be called when the request has ended, and lasts before that if
// it begins to wait for other clients.
func (s *API) pass(ctx context.Context, g *gate, d demand) (leave, lasts func(), err error) {
	var connection any
	if d.renews {
		connection = holders{}
	} else if s.cfg.Connection != nil {
		connection = s.cfg.Connection(ctx)
	}
	deadline, _ := ctx.Deadline()
	t := g.arrive(connection, deadline, d)
	leave = func() { g.leave(t, cancelledEarly(ctx)) }
	lasts = func() { g.lasts(t) }
	if t.passed == nil {
		return leave, lasts, nil
	}
	if err := s.awaitPassed(ctx, t); err != nil {
		leave()
		why := plain.Unreached(s.a.Reach())
		if errors.Is(err, context.DeadlineExceeded) {
			why = cmp.Or(why, plain.ErrBusy)
		}
		return nil, nil, errors.Join(why, err)
	}
	return leave, lasts, nil
}

// awaitPassed waits until shortly before the caller's deadline. Without one, it waits for as long as a leader is reachable.
func (s *API) awaitPassed(ctx context.Context, t *ticket) error {
	for {
		waiting, cancel := Bounded(ctx)
		select {
		case <-t.passed:
		case <-waiting.Done():
		}
		err := waiting.Err()
		cancel()
		if !t.deadline.IsZero() || !errors.Is(err, context.DeadlineExceeded) || s.a.Reach() != api.Reason_REASON_OK {
			return err
		}
	}
}

// cancelledEarly reports whether the caller has given up before its deadline, or without one.
func cancelledEarly(ctx context.Context) bool {
	deadline, has := ctx.Deadline()
	return ctx.Err() != nil && (!has || time.Until(deadline) > answerMargin)
}

// pace is pass for a renewal or a release. If its wait ends early, the request goes on without a place: it may still
// save a lock, or free one whose holder has gone.
func (s *API) pace(ctx context.Context, g *gate, lock string) (leave func()) {
	leave, _, err := s.pass(ctx, g, shortRequest(lock))
	if err != nil {
		return func() {}
	}
	return leave
}
