package service

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// reclaimsAtOnce is how many holds ForceReleaseHolds revokes at the same time: enough to share
// log entries, and few enough to leave the leader's queue to the applications.
const reclaimsAtOnce = 128

// FindHolds returns the selected holds of one page of locks.
func (d *Admin) FindHolds(ctx context.Context, q *api.FindHoldsRequest) (*api.FindHoldsResponse, error) {
	switch {
	case q.Pattern == "" && q.Owner == "" && q.User == "":
		return nil, refused(api.Reason_REASON_INVALID, `one of pattern, owner and user is required; the pattern "*" matches all locks`)
	case len(q.Pattern) > command.NameBytesMax:
		return nil, refused(api.Reason_REASON_INVALID, fmt.Sprintf("pattern must have at most %d bytes, got %d", command.NameBytesMax, len(q.Pattern)))
	}
	page, err := d.s.query(ctx, &linkpb.Query{Query: &linkpb.Query_List{List: &linkpb.ListLocks{
		Prefix: fsm.FixedStart(q.Pattern), Pattern: q.Pattern, Owner: q.Owner, After: q.After, Limit: pageMax,
	}}})
	if err != nil {
		return nil, err
	}
	out := &api.FindHoldsResponse{Next: page.Next}
	for _, l := range page.Locks {
		out.Holds = append(out.Holds, matches(q, l)...)
	}
	return out, nil
}

// match is a hold, and the command that revokes this hold and no other.
type match struct {
	hold    *api.MatchingHold
	reclaim *command.Reclaim
}

// ForceReleaseHolds revokes holds that FindHolds has returned.
func (d *Admin) ForceReleaseHolds(ctx context.Context, q *api.ForceReleaseHoldsRequest) (*api.ForceReleaseHoldsResponse, error) {
	all := make([]match, len(q.Holds))
	for i, h := range q.Holds {
		r := &command.Reclaim{Lock: h.Lock, Token: h.Token, Holder: h.Sharer, How: command.Reclaim_HOW_REVOKE, By: d.s.administrator(), Reason: q.Why}
		if q.Now {
			r.How = command.Reclaim_HOW_NOW
		}
		if complaint := command.Valid(reclaimCommand(r)); complaint != "" || h.Token == 0 {
			return nil, refused(api.Reason_REASON_INVALID, cmp.Or(complaint, "each hold needs its token, got 0"))
		}
		all[i] = match{h, r}
	}
	done, err := d.s.reclaimAll(ctx, all)
	if len(done) > 0 {
		d.logReleased(ctx, q, done, nil)
	}
	if err != nil {
		d.logReleased(ctx, q, q.Holds, err)
	}
	return &api.ForceReleaseHoldsResponse{Holds: done}, err
}

// logReleased logs one line for holds, which must not be empty, with the filters that have selected them.
func (d *Admin) logReleased(ctx context.Context, q *api.ForceReleaseHoldsRequest, holds []*api.MatchingHold, outcome error) {
	f := q.Filters
	first, last := holds[0].Lock, holds[len(holds)-1].Lock
	attrs := []any{"holds", len(holds), "first", first, "last", last, "now", q.Now, "by", byAdministrator}
	attrs = append(attrs, given("pattern", f.GetPattern(), "owner", f.GetOwner(), "holder_user", f.GetUser(), "tenant", q.Tenant)...)
	if f.GetPlain() || f.GetKept() {
		attrs = append(attrs, "plain", f.Plain, "kept", f.Kept)
	}
	d.s.logChange(ctx, slog.LevelWarn, outcome, "locks force-released", append(attrs, given("why", q.Why)...)...)
}

// matches returns the holds of a lock that q selects.
func matches(q *api.FindHoldsRequest, l *linkpb.LockInfo) (found []*api.MatchingHold) {
	for _, h := range holdersOf(l) {
		by := holderWithUser(h.Holder, h.Identity)
		hold := &api.MatchingHold{Lock: l.Lock, Owner: by.Owner, User: by.User, Token: by.Token, Kept: isGone(h), Plain: isPresent(h) && len(by.Session) == 0}
		if !selects(q, hold) {
			continue
		}
		if h.Holder.Mode == command.Mode_MODE_SHARED { // the other holders have the same token
			hold.Sharer = h.Holder.Session
		}
		found = append(found, hold)
	}
	return found
}

func selects(q *api.FindHoldsRequest, h *api.MatchingHold) bool {
	return (q.Owner == "" || q.Owner == h.Owner) && (q.User == "" || q.User == h.User) &&
		(!q.Plain && !q.Kept || q.Plain && h.Plain || q.Kept && h.Kept)
}

// reclaimAll revokes holds, and returns those that had not ended by themselves. It stops at the
// first error, and then returns those that it knows to be revoked.
func (s *API) reclaimAll(ctx context.Context, all []match) (done []*api.MatchingHold, err error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	for some := range slices.Chunk(all, reclaimsAtOnce) {
		held, errs := make([]bool, len(some)), make([]error, len(some))
		var running sync.WaitGroup
		for i, m := range some {
			running.Go(func() { held[i], errs[i] = s.proposeReclaim(ctx, m.reclaim) })
		}
		running.Wait()
		for i, m := range some {
			if held[i] {
				done = append(done, m.hold)
				s.record(ctx, audit.Event{What: audit.Forced, Lock: m.hold.Lock, Token: m.hold.Token, Owner: m.hold.Owner})
			}
		}
		if err := cmp.Or(errs...); err != nil {
			return done, err
		}
	}
	return done, nil
}
