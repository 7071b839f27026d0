package service

import (
	"bytes"
	"context"
	"slices"

	"github.com/raftlock/raftlock/agent/local/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// reclaim asks a lock's holders to release it, or revokes their holds. It returns an affected
// holder, if possible one without a session, or nil if the lock is free or r's token does not match.
// The holder's LeaseLeftNanos is the longest of all affected holders.
//
// It reads the current holders first and names them in the command, so that a retry cannot affect a
// later holder.
func (s *API) reclaim(ctx context.Context, r *command.Reclaim) (*api.Holder, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	read, err := s.get(ctx, &api.GetRequest{Lock: r.Lock})
	if err != nil {
		return nil, err
	}
	holder := nameHolders(r, read.Lock)
	if holder == nil {
		return nil, nil
	}
	if held, err := s.proposeReclaim(ctx, r); !held {
		return nil, err
	}
	var longest uint64
	if len(read.Lock.HeldBy) == 0 {
		longest = read.Lock.GetLeaseLeftNanos()
	}
	for _, h := range slices.Backward(read.Lock.HeldBy) {
		if len(r.Holder) > 0 && !bytes.Equal(h.Session, r.Holder) || r.Token != 0 && h.Token != r.Token {
			continue
		}
		longest = max(longest, h.GetLeaseLeftNanos())
		if len(h.Session) == 0 && h.Process != api.Process_PROCESS_GONE {
			holder = h
		}
	}
	holder.LeaseLeftNanos = &longest
	return holder, nil
}

// proposeReclaim has the cluster apply r, and reports whether the hold that it names still existed.
func (s *API) proposeReclaim(ctx context.Context, r *command.Reclaim) (held bool, err error) {
	answer, err := s.a.Plain().Propose(ctx, reclaimCommand(r))
	switch {
	case err != nil:
		return false, s.refusal(err, changes)
	case answer.Code == command.Code_CODE_OK:
		return true, nil
	case answer.Code == command.Code_CODE_STALE_TOKEN, answer.Code == command.Code_CODE_NOT_FOUND:
		return false, nil // the holder released it in the meantime
	}
	return false, refused(translate.Reason(answer.Code), translate.Detail(answer.Result))
}

// nameHolders restricts r to the current holders of a lock, and returns the first one affected. If
// r already has a token, it is kept: the state machine also accepts a hold's token from before a
// conversion between shared and exclusive.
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
			return nil // the holder has left; only the minimum time keeps the lock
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

// reclaimCommand returns the log command for r. It prefers Revoke where that is enough: Reclaim
// counts as adding a record, so a tenant far over its memory quota would be refused.
func reclaimCommand(r *command.Reclaim) *command.Command {
	if r.How == command.Reclaim_HOW_ASK || r.Reason != "" || len(r.Holder) > 0 || r.Until != 0 {
		return &command.Command{Kind: &command.Command_Reclaim{Reclaim: r}}
	}
	now := r.How == command.Reclaim_HOW_NOW
	return &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: r.Lock, Token: r.Token, Now: now, By: r.By}}}
}
