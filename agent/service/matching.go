package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/raftlock/raftlock/agent/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
)

// reclaimsAtOnce is how many holds ForceReleaseMatching revokes at the same time: enough to share
// log entries, and few enough to leave the leader's queue to the applications.
const reclaimsAtOnce = 128

// match is a hold that a filter selects, and the command that revokes this hold and no other.
type match struct {
	hold    *api.MatchingHold
	reclaim *command.Reclaim
}

// ForceReleaseMatching revokes the selected holds of one page of locks.
func (d *Admin) ForceReleaseMatching(ctx context.Context, q *api.ForceReleaseMatchingRequest) (*api.ForceReleaseMatchingResponse, error) {
	if complaint := validMatching(q); complaint != "" {
		return nil, refused(api.Reason_REASON_INVALID, complaint)
	}
	page, err := d.s.query(ctx, &linkpb.Query{Query: &linkpb.Query_List{List: &linkpb.ListLocks{
		Prefix: literalPrefix(q.Pattern), Pattern: q.Pattern, Owner: q.Owner, After: q.After, Limit: pageMax,
	}}})
	if err != nil {
		return nil, err
	}
	var found []match
	for _, l := range page.Locks {
		found = append(found, matches(q, l)...)
	}
	out := &api.ForceReleaseMatchingResponse{Next: page.Next}
	if !q.Look {
		found, err = d.s.reclaimAll(ctx, found)
	}
	for _, m := range found {
		out.Holds = append(out.Holds, m.hold)
	}
	if !q.Look && len(found) > 0 {
		d.s.log.Warn("locks force-released", "holds", len(found), "first", found[0].hold.Lock, "last", found[len(found)-1].hold.Lock, "now", q.Now, "by", byAdministrator)
	}
	return out, err
}

// validMatching returns what is wrong with a request, or "".
func validMatching(q *api.ForceReleaseMatchingRequest) string {
	switch {
	case q.Pattern == "" && q.Owner == "" && q.User == "":
		return `one of pattern, owner and user is required; the pattern "*" matches all locks`
	case len(q.Pattern) > command.NameBytesMax:
		return fmt.Sprintf("pattern must have at most %d bytes, got %d", command.NameBytesMax, len(q.Pattern))
	}
	// A dry run must refuse the reason that the real one would.
	return command.Valid(reclaimCommand(&command.Reclaim{Lock: "any", How: command.Reclaim_HOW_REVOKE, Reason: q.Why}))
}

// literalPrefix returns the start of a pattern up to its first wildcard. The leader then need not
// compare other names.
func literalPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, "*?"); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// matches returns the holds of a lock that q selects.
func matches(q *api.ForceReleaseMatchingRequest, l *linkpb.LockInfo) (found []match) {
	for _, h := range holdersOf(l) {
		by := holderWithUser(l.Lock, h.Holder, h.Identity)
		hold := &api.MatchingHold{Lock: l.Lock, Owner: by.Owner, User: by.User, Token: by.Token, Kept: isGone(h), Plain: isPresent(h) && len(by.Session) == 0}
		if !selects(q, hold) {
			continue
		}
		r := &command.Reclaim{Lock: l.Lock, Token: hold.Token, How: command.Reclaim_HOW_REVOKE, By: byAdministrator, Reason: q.Why}
		if q.Now {
			r.How = command.Reclaim_HOW_NOW
		}
		if h.Holder.Mode == command.Mode_MODE_SHARED { // the other holders have the same token
			r.Holder = h.Holder.Session
		}
		found = append(found, match{hold, r})
	}
	return found
}

func selects(q *api.ForceReleaseMatchingRequest, h *api.MatchingHold) bool {
	return (q.Owner == "" || q.Owner == h.Owner) && (q.User == "" || q.User == h.User) && (q.Until == 0 || h.Token <= q.Until) &&
		(!q.Plain && !q.Kept || q.Plain && h.Plain || q.Kept && h.Kept)
}

// reclaimAll revokes holds, and returns those that had not ended by themselves. It stops at the
// first error, and then returns those that it knows to be revoked.
func (s *API) reclaimAll(ctx context.Context, all []match) (done []match, err error) {
	ctx, cancel := bounded(ctx)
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
				done = append(done, m)
				s.record(ctx, audit.Event{What: audit.Forced, Lock: m.hold.Lock, Token: m.hold.Token, Owner: m.hold.Owner})
			}
		}
		if err := cmp.Or(errs...); err != nil {
			return done, err
		}
	}
	return done, nil
}
