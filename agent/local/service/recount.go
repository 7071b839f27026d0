package service

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/names"
)

// This file corrects the counts of the policy's quotas with what the leader knows.

// ForgetGone frees quota that is still charged for plain holds and minimum times that have ended. It
// checks the caller's with the leader, and reports whether any had ended. The reads count against the
// user's rate limits, as in GetSeveral.
func (s *API) ForgetGone(ctx context.Context, lock string) (some bool) {
	holds := s.forgetGoneHolds(ctx, lock)
	minimums := s.forgetGoneMinimums(ctx, lock)
	return holds || minimums
}

func (s *API) forgetGoneHolds(ctx context.Context, lock string) (some bool) {
	holds := s.cfg.Policy.Plain(ctx, lock, severalMax)
	var names []string
	for _, h := range holds {
		names = append(names, h.Lock)
	}
	for i, a := range s.readForQuota(ctx, names) {
		if len(a.Locks) == 0 || plainHold(apiLock(a.Locks[0]), holds[i].Owner) == nil {
			s.cfg.Policy.Gone(holds[i])
			some = true
		}
	}
	return some
}

func (s *API) forgetGoneMinimums(ctx context.Context, lock string) (some bool) {
	minimums := s.cfg.Policy.Minimums(ctx, lock, severalMax)
	var names []string
	for _, m := range minimums {
		names = append(names, m.Lock)
	}
	for i, a := range s.readForQuota(ctx, names) {
		same := func(h *linkpb.LockHolder) bool { return h.Holder.GetToken() == minimums[i].Token }
		if a.Ok && (len(a.Locks) == 0 || !slices.ContainsFunc(allHolders(a.Locks[0]), same)) {
			s.cfg.Policy.EndMinimum(minimums[i])
			some = true
		}
	}
	return some
}

// readForQuota returns the leader's answer for each lock, or none if the reads fail.
func (s *API) readForQuota(ctx context.Context, locks []string) []*linkpb.QueryAnswer {
	if len(locks) == 0 {
		return nil
	}
	leave, ok := s.enterRecount(ctx, len(locks))
	if !ok {
		return nil
	}
	defer leave()
	queries := make([]*linkpb.Query, len(locks))
	for i, lock := range locks {
		queries[i] = &linkpb.Query{Upkeep: true, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: lock}}}
	}
	answers, err := s.queryAll(ctx, queries, false)
	if err != nil {
		return nil
	}
	return answers
}

func allHolders(l *linkpb.LockInfo) []*linkpb.LockHolder {
	if len(l.HeldBy) > 0 {
		return l.HeldBy
	}
	return []*linkpb.LockHolder{{Holder: l.Holder, Identity: l.Identity}}
}

// KeptLock is a lock that the cluster keeps for a user of this host.
type KeptLock struct {
	policy.Minimum
	// User is an identity without the host, such as "uid:1000".
	User string
	// Left is the rest of the minimum time, or more.
	Left time.Duration
}

// KeptLocks returns the kept locks of this host's users. It reads all locks of the cluster, or of a
// tenant's prefix.
func (s *API) KeptLocks(ctx context.Context) (found []KeptLock, err error) {
	if s.tenant != nil {
		if err := s.awaitTenant(ctx); err != nil {
			return nil, err
		}
	}
	for after := ""; ; {
		page := &linkpb.ListLocks{Prefix: string(s.prefix()), After: after, Limit: pageMax}
		r, err := s.query(ctx, &linkpb.Query{Query: &linkpb.Query_List{List: page}})
		if err != nil {
			return nil, err
		}
		for _, l := range r.Locks {
			found = append(found, s.keptHere(l)...)
		}
		if r.Next == "" {
			return found, nil
		}
		after = r.Next
	}
}

// keptHere returns what is kept of one lock for this host's users: the lock, or some of its permits.
func (s *API) keptHere(l *linkpb.LockInfo) (found []KeptLock) {
	for _, h := range allHolders(l) {
		user := names.SplitIdentity(h.Identity).User
		if len(h.Holder.GetSession()) > 0 || h.Identity != s.a.Sessions().IdentityInLog(user) {
			continue
		}
		token, left := h.Holder.GetToken(), time.Duration(l.KeptNanos)
		if token != l.Holder.GetToken() { // the leader tells the time of only one permit
			left = command.MinimumNanosMax
		}
		found = append(found, KeptLock{policy.Minimum{Lock: l.Lock, Token: token}, user, left})
	}
	return found
}
