package service

import (
	"bytes"
	"context"

	"github.com/raftlock/raftlock/agent/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// reclaim asks the holders of a lock to give it up, or takes the lock away from them. It returns
// the first of them, or nil if nobody holds the lock, or not with the token that r names.
//
// The command may be sent again when its outcome is unknown. So reclaim first reads who holds the
// lock, and the command names these holders: it never concerns somebody who gets the lock later.
func (s *API) reclaim(ctx context.Context, r *command.Reclaim) (*api.Holder, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	read, err := s.get(ctx, &api.GetRequest{Lock: r.Lock})
	if err != nil {
		return nil, err
	}
	holder := nameHolders(r, read.Lock)
	if holder == nil {
		return nil, nil
	}
	answer, err := s.a.Plain().Propose(ctx, reclaimCommand(r))
	switch {
	case err != nil:
		return nil, s.refusal(err, changes)
	case answer.Code == command.Code_CODE_OK:
		return holder, nil
	case answer.Code == command.Code_CODE_STALE_TOKEN, answer.Code == command.Code_CODE_NOT_FOUND:
		return nil, nil // the holder released it in the meantime
	}
	return nil, refused(translate.Reason(answer.Code), translate.Detail(answer.Result))
}

// nameHolders restricts r to the current holders of a lock, and returns the first one affected. A
// token that r already has is kept: a conversion may have given the hold a newer one, and the state
// accepts both.
func nameHolders(r *command.Reclaim, l *api.LockInfo) *api.Holder {
	first := l.GetHolder()
	if first == nil {
		return nil
	}
	if len(r.Holder) > 0 {
		return nameSession(r, l)
	}
	if r.Token != 0 {
		for _, h := range l.HeldBy {
			if h.Token == r.Token {
				return h
			}
		}
		return first
	}
	if l.Mode != api.Mode_MODE_PERMIT { // all holders have the same token
		if l.KeptNanos > 0 && r.How == command.Reclaim_HOW_ASK {
			return nil // nobody is there to be asked
		}
		r.Token = first.Token
		return first
	}
	r.Until = first.Token
	for _, h := range l.HeldBy {
		r.Until = max(r.Until, h.Token) // whoever gets a permit later has a higher token
	}
	return first
}

// nameSession is nameHolders for a reclaim that concerns one session.
func nameSession(r *command.Reclaim, l *api.LockInfo) *api.Holder {
	for _, h := range append(l.HeldBy, l.Holder) {
		if bytes.Equal(h.Session, r.Holder) && (r.Token == 0 || h.Token == r.Token) {
			r.Token = h.Token
			return h
		}
	}
	return nil
}

// reclaimCommand returns the command for the log. It uses the older Revoke if that can express r,
// because every cluster version knows it.
func reclaimCommand(r *command.Reclaim) *command.Command {
	if r.How == command.Reclaim_HOW_ASK || r.Reason != "" || len(r.Holder) > 0 || r.Until != 0 {
		return &command.Command{Kind: &command.Command_Reclaim{Reclaim: r}}
	}
	now := r.How == command.Reclaim_HOW_NOW
	return &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: r.Lock, Token: r.Token, Now: now, By: r.By}}}
}
