package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Policy says who may do what with which locks. Its methods must not block.
type Policy interface {
	// MayNot returns why the caller of a request may not do something with a lock, or "" if
	// the caller may.
	MayNot(ctx context.Context, v policy.Verb, lock string) string
	// LogDenial logs that MayNot has denied a request. It is not called for the locks that a list
	// or a watch leaves out.
	LogDenial(ctx context.Context, v policy.Verb, lock string)
	// Decide explains a decision to administrators.
	Decide(c policy.Caller, v policy.Verb, lock string) policy.Decision
	// Request charges a request to the caller's rate quotas. lock is empty if the request names
	// none.
	Request(ctx context.Context, lock string) policy.Over
	// Quota accounting. Take charges a requested lock to the caller. Keep records the grant; claim
	// is nil for a renewal. Release records a release. Plain returns the caller's plain holds that
	// count against the quota for lock. Gone records that such a hold ended without a release.
	Take(ctx context.Context, ask policy.Ask) (*policy.Claim, policy.Over)
	Keep(ctx context.Context, claim *policy.Claim, h policy.PlainHold)
	Release(lock, owner string, token uint64)
	Plain(ctx context.Context, lock string, limit int) []policy.PlainHold
	Gone(policy.PlainHold)
	// Minimums and EndMinimum are like Plain and Gone, for minimum times.
	Minimums(ctx context.Context, lock string, limit int) []policy.Minimum
	EndMinimum(policy.Minimum)
	// Changed returns a channel that is closed when the policy changes next.
	Changed() <-chan struct{}
}

// mayNot returns why the policy denies the request, or "" if it does not. Invalid lock names are
// not checked here, because they are rejected later as INVALID.
func (s *API) mayNot(ctx context.Context, v policy.Verb, lock string) string {
	if s.cfg.Policy == nil || command.ValidName(lock) != "" {
		return ""
	}
	return s.cfg.Policy.MayNot(ctx, v, lock)
}

// authorize refuses a request that the policy's rules deny, and logs that.
func (s *API) authorize(ctx context.Context, v policy.Verb, lock string) error {
	why := s.mayNot(ctx, v, lock)
	if why == "" {
		return nil
	}
	s.cfg.Policy.LogDenial(ctx, v, lock)
	return refused(api.Reason_REASON_DENIED, why)
}

// admitRead refuses a read that a quota or a rule does not allow.
func (s *API) admitRead(ctx context.Context, lock string) error {
	if s.cfg.Policy == nil {
		return nil
	}
	if over := s.cfg.Policy.Request(ctx, lock); over.Text != "" {
		return exceeds(over)
	}
	return s.authorize(ctx, policy.Read, lock)
}

// claim checks an acquire against the policy, and charges it to the caller's quotas. repeated is the token of the
// hold that this acquire has got already, or 0. That hold counts against the quotas itself, so if the policy refuses
// the repeat, claim renews the hold and returns the response.
func (s *API) claim(ctx context.Context, q *api.AcquireRequest, terms *command.Terms, repeated uint64) (*policy.Claim, *api.AcquireResponse, error) {
	if s.cfg.Policy == nil || command.ValidName(q.Lock) != "" {
		return nil, nil, nil
	}
	ask := policy.Ask{Lock: q.Lock, MayWait: q.GetWaitNanos() > 0, Minimum: time.Duration(terms.GetLeastNanos())}
	var no error
	if why := s.mayNot(ctx, policy.Take, q.Lock); why != "" {
		no = refused(api.Reason_REASON_DENIED, why)
	} else if claim, over := s.count(ctx, ask); over.Text != "" {
		no = exceeds(over)
	} else {
		return claim, nil, nil
	}
	if repeated != 0 {
		switch r, err := s.Renew(ctx, &api.RenewRequest{Lock: q.Lock, Owner: q.Owner, Token: repeated, TtlNanos: q.TtlNanos}); {
		case err == nil && r.Lock.Mode == api.Mode(terms.GetMode()):
			return nil, &api.AcquireResponse{Lock: r.Lock}, nil
		case err != nil && !isFor(err, api.Reason_REASON_NOT_HELD) && !isFor(err, api.Reason_REASON_NOT_OWNER) && !isFor(err, api.Reason_REASON_STALE_TOKEN):
			return nil, nil, err
		}
	}
	s.cfg.Metrics.Acquired(measure.Refused)
	if isFor(no, api.Reason_REASON_DENIED) {
		s.cfg.Policy.LogDenial(ctx, policy.Take, q.Lock)
	}
	return nil, nil, no
}

// count charges an acquire to the caller's rate and lock quotas. If a lock quota is exhausted, it
// drops holds that have ended unnoticed, and tries once more.
func (s *API) count(ctx context.Context, ask policy.Ask) (*policy.Claim, policy.Over) {
	if over := s.cfg.Policy.Request(ctx, ask.Lock); over.Text != "" {
		return nil, over
	}
	claim, over := s.cfg.Policy.Take(ctx, ask)
	if over.Text != "" && s.ForgetGone(ctx, ask.Lock) {
		return s.cfg.Policy.Take(ctx, ask)
	}
	return claim, over
}

// keep counts a hold against the caller's quotas until its lease ends.
func (s *API) keep(ctx context.Context, claim *policy.Claim, l *api.PlainLock) {
	if s.cfg.Policy != nil {
		s.cfg.Policy.Keep(ctx, claim, policy.PlainHold{Lock: l.Lock, Owner: l.Owner, Token: l.Token, Until: time.Duration(l.DeadlineNanos)})
	}
}

// exceeds refuses a request that would exceed a quota.
func exceeds(o policy.Over) error {
	if o.Later > 0 {
		return withDetails(codes.ResourceExhausted, o.Text, infoFor(api.Reason_REASON_RATE_LIMITED, false),
			&errdetails.RetryInfo{RetryDelay: durationpb.New(o.Later)})
	}
	return refused(api.Reason_REASON_LIMIT, o.Text)
}

// stopWhenDenied calls stop if a policy change denies the caller the lock before ctx ends.
func (s *API) stopWhenDenied(ctx context.Context, lock string, stop func()) {
	if s.cfg.Policy == nil {
		return
	}
	s.serving.Go(func() {
		for {
			changed := s.cfg.Policy.Changed()
			if s.mayNot(ctx, policy.Take, lock) != "" {
				stop()
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
}

// tokenFor authorizes a renewal or release of a plain hold, and returns the token to use. 0 means
// the owner's current token.
//
// A caller who may take the lock may use any owner name, because another process may finish the work. Other
// callers are limited to holds that their own user acquired, so that guessing an owner name cannot
// release somebody else's lock.
func (s *API) tokenFor(ctx context.Context, lock, owner string, given uint64) (uint64, error) {
	if s.mayNot(ctx, policy.Take, lock) == "" {
		return given, nil
	}
	token, err := s.ownToken(ctx, lock, owner)
	if err == nil && token == 0 {
		err = notOwnHold()
	}
	return cmp.Or(given, token), err
}

func notOwnHold() error {
	return refusedFor(api.Reason_REASON_NOT_HELD, "this user does not hold the lock under the given owner name or token", nil)
}

// ownToken returns the token of a plain hold if the caller's user acquired it, and otherwise 0.
func (s *API) ownToken(ctx context.Context, lock, owner string) (uint64, error) {
	identity, err := s.identity(ctx)
	if err != nil {
		return 0, err
	}
	r, err := s.query(ctx, &linkpb.Query{Upkeep: true, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: lock, Brief: true, Owner: owner}}})
	if err != nil || len(r.Locks) == 0 {
		return 0, err
	}
	l, by := apiLock(r.Locks[0]), r.Locks[0].Identity
	hold := plainHold(l, owner)
	if hold == nil {
		return 0, nil
	}
	if i := slices.Index(l.HeldBy, hold); i >= 0 {
		by = r.Locks[0].HeldBy[i].Identity
	}
	// by is empty if the cluster has stored no user with the hold.
	if by != "" && by != s.a.Sessions().IdentityInLog(identity) {
		return 0, nil
	}
	return hold.Token, nil
}

// pageMax is the number of locks that the leader puts on one page at most.
const pageMax = 1000

// list returns a page of the locks that the caller may read. It skips pages without a readable
// lock, because the cursor is a lock name and must not leak an unreadable one.
func (s *API) list(ctx context.Context, q *linkpb.Query) (*linkpb.QueryAnswer, error) {
	if s.cfg.Policy == nil {
		return s.query(ctx, q)
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	limit := int(cmp.Or(q.GetList().Limit, pageMax))
	for {
		r, err := s.query(ctx, q)
		if err != nil {
			return nil, err
		}
		r.Locks = slices.DeleteFunc(r.Locks, func(l *linkpb.LockInfo) bool { return s.mayNot(ctx, policy.Read, l.Lock) != "" })
		cut := len(r.Locks) > limit
		if cut {
			r.Locks = r.Locks[:limit]
		}
		switch n := len(r.Locks); {
		case r.Next == "" && !cut:
			return r, nil
		case n > 0:
			r.Next = r.Locks[n-1].Lock
			return r, nil
		}
		q = proto.CloneOf(q)
		q.GetList().After, q.GetList().Limit = r.Next, pageMax
	}
}

// May explains whether the policy allows a user something.
func (d *Admin) May(_ context.Context, q *api.MayRequest) (*api.MayResponse, error) {
	verb := policy.Verb(q.Verb)
	if !slices.Contains(policy.Verbs, verb) {
		return nil, refused(api.Reason_REASON_INVALID, fmt.Sprintf("verb must be take, read or force-release, got %.20q", q.Verb))
	}
	if complaint := command.ValidName(q.Lock); complaint != "" {
		return nil, refused(api.Reason_REASON_INVALID, complaint)
	}
	switch {
	case d.s.cfg.Policy != nil:
	case verb == policy.ForceRelease:
		return &api.MayResponse{Text: "the agent has no policy (--policy-file), so only administrators may force-release locks"}, nil
	default:
		return &api.MayResponse{Allowed: true, Text: "the agent has no policy (--policy-file), so every user of its socket may take and read every lock"}, nil
	}
	c := policy.Caller{TCP: true}
	if !q.Http {
		c = policy.Caller{UID: q.Uid, Groups: q.Groups, Unit: q.Unit, Pod: q.Pod, Unplaced: q.Unit == "" && q.Pod == ""}
	}
	decision := d.s.cfg.Policy.Decide(c, verb, q.Lock)
	return &api.MayResponse{Allowed: decision.Allowed, Text: decision.String()}, nil
}
