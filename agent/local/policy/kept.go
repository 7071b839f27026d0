package policy

import (
	"fmt"
	"slices"
	"time"
)

// This file enforces the quota "kept". A release cannot be refused, so a minimum time counts from
// its request until it is over, whether or not the lock still has a holder.
//
// The agent measures the times itself. It is not told of a force-release, so it checks with the leader
// before it refuses (Minimums, EndMinimum). And it learns from the leader what was kept before it began to
// count (AdoptMinimum). That misses the locks that were held or waited for when the policy was loaded.
//
// The quota counts a user's locks from any group, unit or pod, and refuses only requests for a minimum
// time. Above a quota, the owner of a plain lock can still acquire it again, which renews the lock but
// adds no minimum time.

// Minimum names a hold whose minimum time is running.
type Minimum struct {
	Lock  string
	Token uint64
}

// LimitsKept reports whether one of the quotas has the limit "kept".
func (p *Policy) LimitsKept() bool {
	return slices.ContainsFunc(p.quotas, func(q quota) bool { return q.kept > 0 })
}

// Granted is Held for a grant that the cluster has reported. The request's minimum time begins.
func (x *Claim) Granted(token uint64, now time.Duration) {
	if x != nil {
		x.counts.mu.Lock()
		defer x.counts.mu.Unlock()
		x.become(held)
		x.beginMinimum(token, now)
	}
}

// SetMinimum charges the request to change a hold's minimum time. It refuses only if the hold has none.
// A shorter time counts only from MinimumChanged on, because the cluster may refuse it.
func (c *Counts) SetMinimum(caller Caller, m Minimum, length, now time.Duration) Over {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.minimums[m.Token]; x != nil {
		x.until = max(x.until, now+length)
		return Over{}
	}
	if length == 0 {
		return Over{}
	}
	if over := c.checkKept(caller, m.Lock, now); over.Text != "" {
		return over
	}
	c.runMinimum(c.addMinimum(caller, m.Lock), m.Token, now+length)
	return Over{}
}

// MinimumChanged notes that the cluster has changed the minimum time of this claim's hold.
func (x *Claim) MinimumChanged(token uint64, length, now time.Duration) {
	if x == nil {
		return
	}
	x.counts.mu.Lock()
	defer x.counts.mu.Unlock()
	switch running := x.counts.minimums[token]; {
	case length == 0:
		x.counts.endMinimum(token)
	case running != nil:
		running.until = now + length
	}
}

// AdoptMinimum counts a lock that the cluster keeps for a user, without enforcing the quotas.
func (c *Counts) AdoptMinimum(user Caller, m Minimum, until time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runMinimum(c.addMinimum(user, m.Lock), m.Token, until)
}

// Minimums returns up to limit of the minimum times that keep the caller from getting another for lock.
func (c *Counts) Minimums(caller Caller, lock string, limit int) (found []Minimum) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, full := c.exhaustedKept(caller, lock)
	if full == nil {
		return nil
	}
	for token, x := range c.minimums {
		if len(found) == limit {
			break
		}
		if slices.Contains(x.in, full) {
			found = append(found, Minimum{x.lock, token})
		}
	}
	return found
}

// EndMinimum notes that a minimum time has ended early.
func (c *Counts) EndMinimum(m Minimum) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endMinimum(m.Token)
}

// The rest of the file needs Counts.mu.

// checkKept says which quota one more minimum time would exceed.
func (c *Counts) checkKept(caller Caller, lock string, now time.Duration) Over {
	c.endExpired(now)
	q, u := c.exhaustedKept(caller, lock)
	if q == nil {
		return Over{}
	}
	return Over{Text: fmt.Sprintf("%s has too many locks with a minimum time%s: %d, and %s:%d allows %d (kept); wait until some end, or have them force-released",
		caller, q.named(), u.kept, c.policy.file, q.line, q.kept)}
}

// exhaustedKept returns the first quota that allows no further minimum time, and its usage, or nil.
func (c *Counts) exhaustedKept(caller Caller, lock string) (*quota, *use) {
	for i, q := range c.policy.quotasFor(&caller, lock) {
		if q.kept > 0 {
			if u := c.use(i, &caller); u.kept >= q.kept {
				return q, u
			}
		}
	}
	return nil, nil
}

// addMinimum counts one more minimum time. It returns nil if no quota limits those of this lock.
func (c *Counts) addMinimum(caller Caller, lock string) *Claim {
	x := &Claim{counts: c, caller: caller, lock: lock, state: kept}
	x.in = c.usesOf(x)
	if len(x.in) == 0 {
		return nil
	}
	c.add(x)
	return x
}

// beginMinimum starts the minimum time that a granted request has reserved, if any.
func (x *Claim) beginMinimum(token uint64, now time.Duration) {
	x.counts.runMinimum(x.reserved, token, now+x.minimum)
	x.reserved = nil
}

// runMinimum makes a result of addMinimum the minimum time of a hold, in place of any other.
func (c *Counts) runMinimum(x *Claim, token uint64, until time.Duration) {
	if x != nil {
		c.endMinimum(token)
		x.until, c.minimums[token] = until, x
	}
}

func (c *Counts) endMinimum(token uint64) {
	if x := c.minimums[token]; x != nil {
		x.become(ended)
		delete(c.minimums, token)
	}
}
