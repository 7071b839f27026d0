package service

import (
	"cmp"
	"context"
	"encoding/hex"
	"log/slog"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// ForceRelease takes a lock away from its holder, if the policy grants the caller force-release.
func (s *API) ForceRelease(ctx context.Context, q *api.ForceReleaseRequest) (*api.ForceReleaseResponse, error) {
	identity, err := s.identity(ctx)
	if err != nil {
		return nil, err
	}
	leave, err := s.enter(ctx, lastingRequest(q.Lock), changes)
	if err != nil {
		return nil, err
	}
	defer leave()
	if s.cfg.Policy == nil {
		return nil, refused(api.Reason_REASON_DENIED, "there is no policy (--policy-file) that allows users to force-release locks; ask the administrator of this host")
	}
	if err := s.authorize(ctx, policy.ForceRelease, q.Lock); err != nil {
		return nil, err
	}
	return s.forceRelease(ctx, q, s.a.Sessions().IdentityInLog(identity))
}

// forceRelease revokes the holds of a lock, or with q.Now takes the lock away at once.
func (s *API) forceRelease(ctx context.Context, q *api.ForceReleaseRequest, by string) (*api.ForceReleaseResponse, error) {
	if q.One && len(q.Holder) == 0 {
		read, err := s.get(ctx, &api.GetRequest{Lock: q.Lock})
		if err != nil {
			return nil, err
		}
		isOnePermit := q.Token != 0 && read.Lock.Mode == api.Mode_MODE_PERMIT
		if read.Lock.Holders > 1 && !isOnePermit {
			return &api.ForceReleaseResponse{Holders: read.Lock.Holders}, nil
		}
	}
	r := &command.Reclaim{Lock: q.Lock, Token: q.Token, Holder: q.Holder, How: command.Reclaim_HOW_REVOKE, By: by, Reason: q.Why}
	if q.Now {
		r.How = command.Reclaim_HOW_NOW
	}
	holder, err := s.reclaim(ctx, r)
	if err == nil && holder == nil {
		return &api.ForceReleaseResponse{}, nil
	}
	attrs := []any{"lock", q.Lock, "token", cmp.Or(holder.GetToken(), r.Token), "now", q.Now, "by", by}
	attrs = append(attrs, given("session", hex.EncodeToString(q.Holder), "why", q.Why)...)
	s.logChange(ctx, slog.LevelWarn, err, "lock force-released", attrs...)
	if err != nil {
		return nil, err
	}
	s.record(ctx, audit.Event{What: audit.Forced, Lock: q.Lock, Token: holder.Token, Owner: holder.Owner})
	unused := holder.Process == api.Process_PROCESS_GONE
	answer := &api.ForceReleaseResponse{Held: true, Token: holder.Token, Unused: unused, Plain: !unused && len(holder.Session) == 0}
	if !q.Now {
		answer.LeaseLeftNanos = holder.GetLeaseLeftNanos()
	}
	return answer, nil
}
