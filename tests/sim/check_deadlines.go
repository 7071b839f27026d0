package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// deadlineCheck checks the deadlines themselves (design section 5). Unlike leaseCheck, it needs no
// rival for the lock, and no expiry. While a deadline is ahead:
//
//   - It is not later than the earliest moment at which the leader, or one that is elected now, may end
//     the session, or release a revoked hold.
//   - A hold's deadline is not later than the moment at which its agent releases it, nor than the
//     session's deadline, which is all that a restarted agent learns.
//   - The log has the hold.
//
// An agent's own deadline for JSON lines is left out, because a restarted agent overestimates it on purpose.
type deadlineCheck struct {
	model   *lockmodel.Model
	beliefs *beliefs
	// revoked says when the leader may release each revoked hold.
	revoked map[request]time.Duration
	// ahead has the revocations that a follower has applied before the leader. Until the leader applies
	// one, it goes on renewing the hold, and the hold's time has not begun.
	ahead   map[request]revocation
	leaders map[uint64]*Host // by term
	// forced has the holds that were force-released at once, which is the exception to the promise.
	forced map[heldBy]bool
	// off switches it off: clocks are out of bounds, so leases promise nothing.
	off bool
}

// revocation is the log entry that revokes a hold.
type revocation struct {
	leader *Host
	index  uint64
	ttl    time.Duration
}

// heldBy names a hold as its holder does.
type heldBy struct {
	session fsm.ID
	token   uint64
}

// limit is a time that a deadline must not exceed, or 0 if it is unknown.
type limit struct {
	at   time.Duration
	what string
}

func newDeadlineCheck(m *lockmodel.Model, b *beliefs) *deadlineCheck {
	return &deadlineCheck{
		model: m, beliefs: b, revoked: map[request]time.Duration{}, ahead: map[request]revocation{},
		leaders: map[uint64]*Host{}, forced: map[heldBy]bool{},
	}
}

func (c *deadlineCheck) name() string { return "deadlines" }

func (c *deadlineCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case leads:
		c.leaders[o.term] = o.host
	case *committed:
		c.follow(at, o)
	case applied:
		for hold, r := range c.ahead {
			if o.host == r.leader && o.index >= r.index {
				c.revoked[hold] = at + r.ttl
				delete(c.ahead, hold)
			}
		}
	case deadlines:
		if !c.off {
			return c.compare(at, o)
		}
	}
	return ""
}

func (c *deadlineCheck) follow(at time.Duration, o *committed) {
	if o.outcome.Void {
		return
	}
	if o.establishes() { // a new leader counts from now, with the session's present TTL
		clear(c.ahead)
		for hold := range c.revoked {
			ttl, _, _ := c.model.Lease(hold.session)
			c.revoked[hold] = at + ttl
		}
	}
	for i, cmd := range o.entry.GetCommands() {
		for _, e := range o.outcome.Events[i] {
			switch {
			case e.Kind == fsm.EventRevoked:
				hold, ttl := request{e.Session, e.Seq}, time.Duration(e.TTLNanos)
				c.revoked[hold] = at + ttl
				if leader := c.leaders[o.term]; leader != nil {
					c.ahead[hold] = revocation{leader, o.index, ttl}
				}
			case e.Kind == fsm.EventGone && (cmd.GetRevoke() != nil || cmd.GetReclaim() != nil):
				c.forced[heldBy{e.Session, e.Token}] = true
			}
		}
	}
	for _, x := range o.changes {
		if x.Became == lockmodel.Over && c.forced[heldBy{x.Session, x.Token}] {
			c.forced[heldBy{x.Session, x.Former}] = true // its holder may not have heard of the conversion
		}
	}
}

func (c *deadlineCheck) compare(at time.Duration, o deadlines) (wrong string) {
	check := func(whose string, deadline time.Duration, limits ...limit) {
		for _, l := range limits {
			if wrong == "" && deadline > at && l.at != 0 && deadline > l.at {
				wrong = fmt.Sprintf("%s: the deadline of %s is %v, and %s %v", o.holder, whose, deadline, l.what, l.at)
			}
		}
	}
	leader, elected := limit{o.leader, "the leader may end its session at"}, limit{what: "a new leader may end its session at"}
	if ttl, used, exists := c.model.Lease(o.session); exists {
		elected.at = at + ttl - used*100/101 // the clock of a new leader may be fast by 1%
	}
	check("its session", o.client, leader, elected)
	if !o.estimated {
		check("its agent", o.agent, leader, elected)
	}
	for _, h := range o.holds {
		if c.beliefs.excused[h.token] || c.forced[heldBy{o.session, h.token}] {
			continue
		}
		released, exists := c.released(at, o.session, h)
		if !exists {
			return cmp.Or(wrong, fmt.Sprintf("%s: the deadline of %s is %v, and the log has ended its hold with token %d", o.holder, h.lock, h.until, h.token))
		}
		check(h.lock, h.until, leader, elected, limit{released, "the leader may release this revoked hold at"},
			limit{o.agent, "its agent releases it at"}, limit{o.client, "a restarted agent would release it at"})
	}
	return wrong
}

// released returns when the leader may release a hold because it is revoked, and whether the log has it.
// If a session shares a lock several times, it is the latest of these times.
func (c *deadlineCheck) released(now time.Duration, session fsm.ID, h heldUntil) (at time.Duration, exists bool) {
	holds := slices.DeleteFunc(c.model.Holds(h.lock), func(x lockmodel.Hold) bool {
		return x.Session != session || x.Token != h.token && x.Former != h.token
	})
	for _, x := range holds {
		if !x.Revoked {
			return forever, true
		}
		hold := request{session, x.Seq}
		at = max(at, c.revoked[hold])
		if r, ahead := c.ahead[hold]; ahead {
			at = max(at, now+r.ttl)
		}
	}
	return at, len(holds) > 0
}
