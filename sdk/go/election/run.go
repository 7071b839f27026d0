package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/internal/failure"
)

// campaignEvery is the shortest time between the starts of two campaigns of Run.
const campaignEvery = time.Second

// Run takes part in the election until ctx ends. Whenever this process is elected, Run calls work
// with the lock of that term. The context of work ends when the term is lost, when an administrator
// revokes it, or when ctx ends; context.Cause says why. Run resigns and campaigns again only after
// work has returned, so two calls of work never overlap. Campaigns start at least a second apart.
//
// If work returns nil, Run resigns and campaigns again. If it returns an error while this process
// still leads, Run resigns and returns that error. An error after the term has ended is probably a
// result of that, so Run logs it (see Client.Logger) and campaigns again.
//
// Run outlasts outages and limits. It returns ctx's error, the error of work, or an error that waiting
// does not cure: ErrInvalid, ErrDenied, ErrClock, ErrClosed, or ErrSessionEnded if New was given a
// session. Two calls of Run compete like two processes.
func (e *Election) Run(ctx context.Context, value string, work func(ctx context.Context, term *raftlock.Lock) error) error {
	if work == nil {
		return fmt.Errorf("election %q: %w: work is nil", e.name, raftlock.ErrInvalid)
	}
	for ctx.Err() == nil {
		next := time.After(campaignEvery)
		switch term, err := e.win(ctx, value); {
		case err == nil:
			if err := e.lead(ctx, term, work); err != nil {
				return err
			}
		case ctx.Err() != nil:
		case failure.Permanent(err):
			return err
		default:
			e.log().Warn("campaign failed, and will be repeated", "lock", e.name, "error", err)
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// lead calls work for one term, and resigns afterwards. It returns the error that ends Run, or nil.
func (e *Election) lead(ctx context.Context, term *raftlock.Lock, work func(context.Context, *raftlock.Lock) error) error {
	// After an error the lock is already lost, or the session goes on releasing it.
	defer func() { _ = term.Unlock(ctx) }()
	working, stop := context.WithCancelCause(term.Context())
	defer stop(nil)
	go func() {
		select {
		case <-ctx.Done():
			stop(context.Cause(ctx))
		case <-term.Revoked():
			stop(fmt.Errorf("election %q: %w", e.name, raftlock.ErrRevoked))
		case <-working.Done():
		}
	}()
	err := work(working, term)
	switch stopped := errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(working)); {
	case err == nil, stopped && ctx.Err() != nil:
		return nil
	case ctx.Err() != nil, term.Valid() && !isRevoked(term):
		return err
	case !stopped && !errors.Is(err, raftlock.ErrLost):
		e.log().Warn("the leader's work failed after its term had ended", "lock", e.name, "error", err)
	}
	return nil
}

func isRevoked(l *raftlock.Lock) bool {
	select {
	case <-l.Revoked():
		return true
	default:
		return false
	}
}

func (e *Election) log() *slog.Logger {
	if e.client == nil {
		return slog.Default()
	}
	return e.client.Logger()
}
