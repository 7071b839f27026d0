package service

import "context"

// Turns limits how much heavy work is done at once, and lets the identities take turns.
// Take waits for a turn, until ctx ends. done must be called when the work is done.
type Turns interface {
	Take(ctx context.Context, identity string) (done func(), err error)
}

// listTurn waits for a turn to list locks.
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
	ctx, cancel := bounded(ctx)
	defer cancel()
	done, err = turns.Take(ctx, identity)
	if err != nil {
		return nil, s.refusal(ctx.Err(), reads)
	}
	if err := s.admitMemory(ctx); err != nil { // the lists before this one may have used it up
		done()
		return nil, err
	}
	return done, nil
}
