package policy

import (
	"slices"
	"time"
)

// This file counts plain locks (held without a session) against quotas. Such a lock can be released
// or revoked through another agent, without notice to this one. The agent therefore checks with the
// leader before a quota refuses an acquire.

// sweepInterval is how often expired plain locks are removed from the counts.
const sweepInterval = time.Second

// Keep notes that a user holds a lock without a session. claim is nil if this agent only renewed
// the lock.
func (c *Counts) Keep(claim *Claim, caller Caller, h PlainHold, now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endExpired(now)
	key := plainKey{h.Lock, h.Owner}
	have := c.plain[key]
	if have != nil && have.token < h.Token {
		have.become(ended) // the old hold ended unnoticed, and the new one may be another user's
		have = nil
	}
	switch {
	case have == nil && claim == nil:
		have = c.retake(caller, h.Lock)
	case have == nil:
		have = claim
	case claim != nil: // the owner held the lock already, and has renewed it
		if running := c.minimums[h.Token]; running == nil || running.until < now+claim.minimum {
			claim.beginMinimum(h.Token, now) // only the cluster knows whether an earlier time was over
		}
		claim.become(ended)
	}
	if have.token > h.Token {
		return // late answer about an older hold of this owner
	}
	have.become(held)
	have.beginMinimum(h.Token, now)
	have.token, have.until = h.Token, h.Until
	c.plain[key] = have
}

// Release stops counting a released plain lock. The token must match, because the owner may have
// acquired the lock again since.
func (c *Counts) Release(lock, owner string, token uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.plain[plainKey{lock, owner}]; x != nil && x.token == token {
		x.become(ended)
		delete(c.plain, plainKey{lock, owner})
	}
}

// PlainHold is this agent's record of a lock held without a session. It may be out of date. Until
// is when the lease ends, on the host's clock.
type PlainHold struct {
	Lock, Owner string
	Token       uint64
	Until       time.Duration
	claim       *Claim
}

// Plain returns up to limit of the caller's plain holds that count against an exhausted quota for
// lock.
func (c *Counts) Plain(caller Caller, lock string, limit int) (holds []PlainHold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	full := map[*use]bool{}
	for i, q := range c.policy.quotasFor(&caller, lock) {
		if q.held > 0 {
			u := c.use(i, &caller)
			full[u] = u.held+u.waiting >= q.held
		}
	}
	for key, x := range c.plain {
		if len(holds) < limit && slices.ContainsFunc(x.in, func(u *use) bool { return full[u] }) {
			holds = append(holds, PlainHold{Lock: key.lock, Owner: key.owner, Token: x.token, Until: x.until, claim: x})
		}
	}
	return holds
}

// Gone notes that a hold has ended without a release here. It does nothing if the owner has taken
// or renewed the lock since Plain returned the hold.
func (c *Counts) Gone(h PlainHold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := plainKey{h.Lock, h.Owner}
	if x := c.plain[key]; x == h.claim && x.until == h.Until {
		x.become(ended)
		delete(c.plain, key)
	}
}

// endExpired stops counting expired plain locks and minimum times. The caller holds mu.
func (c *Counts) endExpired(now time.Duration) {
	if now < c.looked+sweepInterval {
		return
	}
	c.looked = now
	for token, x := range c.minimums {
		if now >= x.until {
			c.endMinimum(token)
		}
	}
	for key, x := range c.plain {
		if now >= x.until {
			x.become(ended)
			delete(c.plain, key)
		}
	}
}
