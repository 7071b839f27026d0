package service

import "context"

// Turns limits concurrent expensive requests, with fair queuing between users. Take blocks until a
// slot is free or ctx ends. Call done to release the slot.
type Turns interface {
	Take(ctx context.Context, identity string) (done func(), err error)
}

// listTurn waits for a concurrency slot for a list request.
func (s *API) listTurn(ctx context.Context, stale bool) (done func(), err error) {
	turns := s.cfg.LeaderLists
	if stale && s.a.HasReplica() {
		turns = s.cfg.LocalLists
	}
	if turns == nil {
		return func() {}, nil
	}
	identity, err := s.identity(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	done, err = turns.Take(ctx, identity)
	if err != nil {
		return nil, s.refusal(ctx.Err(), reads)
	}
	if err := s.admitMemory(ctx); err != nil { // check again: earlier lists may have used up the user's memory
		done()
		return nil, err
	}
	return done, nil
}
