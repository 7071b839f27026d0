package service

import (
	"context"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// AskRelease tells the holders of a lock that the caller wants it.
func (s *API) AskRelease(ctx context.Context, q *api.AskReleaseRequest) (*api.AskReleaseResponse, error) {
	identity, err := s.identity(ctx)
	if err != nil {
		return nil, err
	}
	leave, err := s.enter(ctx, shortRequest(q.Lock), changes)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := s.authorize(ctx, policy.Take, q.Lock); err != nil {
		return nil, err
	}
	if s.cfg.Policy != nil {
		if over := s.cfg.Policy.Request(ctx, q.Lock); over.Text != "" {
			return nil, exceeds(over)
		}
	}
	holder, err := s.reclaim(ctx, &command.Reclaim{
		Lock: q.Lock, How: command.Reclaim_HOW_ASK, By: s.a.Sessions().IdentityInLog(identity), Reason: q.Why,
	})
	return &api.AskReleaseResponse{Held: holder != nil}, err
}

// CheckToken tells whether a lock is still held with a token.
func (s *API) CheckToken(ctx context.Context, q *api.CheckTokenRequest) (*api.CheckTokenResponse, error) {
	leave, err := s.enter(ctx, shortRequest(q.Lock), reads)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := s.admitRead(ctx, q.Lock); err != nil {
		return nil, err
	}
	if complaint := command.ValidName(q.Lock); complaint != "" {
		return nil, refused(api.Reason_REASON_INVALID, complaint)
	}
	r, err := s.query(ctx, &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: q.Lock, Brief: true, Token: q.Token}}})
	if err != nil || len(r.Locks) == 0 {
		return &api.CheckTokenResponse{}, err
	}
	out := &api.CheckTokenResponse{}
	for _, h := range holdersOf(r.Locks[0]) {
		// A lock that is only kept for its minimum time has no holder, so its token is not valid.
		out.Good = out.Good || q.Token != 0 && h.Holder.GetToken() == q.Token && !isGone(h)
	}
	return out, nil
}
