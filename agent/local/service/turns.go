package service

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/local/plain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/sleep"
)

// Turns limits concurrent expensive requests, and is fair between queues. Take waits in each queue in turn,
// until a slot is free or ctx ends, whose cause it then returns. Call done to release the slot.
type Turns interface {
	Take(ctx context.Context, queues ...string) (done func(), err error)
}

// listTurn waits for a concurrency slot for a list request.
func (s *API) listTurn(ctx context.Context, stale bool) (done func(), err error) {
	turns := s.cfg.LeaderLists
	if stale && s.a.HasReplica() {
		turns = s.cfg.LocalLists
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	return s.takeTurn(ctx, turns, "lists")
}

// watchTurn is listTurn for a page of the list with which a watch begins. A thousand can begin at once, which takes a minute
// if the leader is far away. So they have their own queue, and without a deadline they time out only while there is no leader.
//
// A first page passes two more queues, so that it waits for few watches of another process, and later pages for few new
// watches. Otherwise a busy cluster would discard the changes since the first page, and the watch would have to start over.
func (s *API) watchTurn(ctx context.Context, first bool) (done func(), err error) {
	bound := s.whileLed
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		bound = Bounded
	}
	ctx, cancel := bound(ctx)
	defer cancel()
	if first {
		return s.takeTurn(ctx, s.cfg.LeaderLists, fmt.Sprint("process ", s.callingProcess(ctx).PID), "new watches", "watches")
	}
	return s.takeTurn(ctx, s.cfg.LeaderLists, "watches")
}

// whileLed returns a context that ends when the agent has had no leader for readTimeout.
func (s *API) whileLed(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var checking sync.WaitGroup
	checking.Go(func() {
		for led := time.Now(); sleep.For(ctx, time.Second); {
			switch reach := s.a.Reach(); {
			case reach == api.Reason_REASON_OK:
				led = time.Now()
			case time.Since(led) >= readTimeout:
				cancel(cmp.Or(plain.Unreached(reach), plain.ErrNoLeader))
			}
		}
	})
	return ctx, func() { cancel(nil); checking.Wait() }
}

// takeTurn waits in some of the calling user's queues.
func (s *API) takeTurn(ctx context.Context, turns Turns, queues ...string) (done func(), err error) {
	if turns == nil {
		return func() {}, nil
	}
	identity, err := s.identity(ctx)
	if err != nil {
		return nil, err
	}
	for i := range queues {
		queues[i] += " of " + identity
	}
	done, err = turns.Take(ctx, queues...)
	if err != nil {
		return nil, s.refusal(err, reads)
	}
	if err := s.admitMemory(ctx); err != nil { // check again: earlier lists may have used up the user's memory
		done()
		return nil, err
	}
	return done, nil
}
