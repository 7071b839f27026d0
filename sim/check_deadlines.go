package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/tests/lockmodel"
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
	// forced has the holds that were force-released at once, which is the exception to the promise.
	forced map[heldBy]bool
	// off switches it off: clocks are out of bounds, so leases promise nothing.
	off bool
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
	return &deadlineCheck{model: m, beliefs: b, revoked: map[request]time.Duration{}, forced: map[heldBy]bool{}}
}

func (c *deadlineCheck) name() string { return "deadlines" }

func (c *deadlineCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		c.follow(at, o)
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
		for hold := range c.revoked {
			ttl, _, _ := c.model.Lease(hold.session)
			c.revoked[hold] = at + ttl
		}
	}
	for i, cmd := range o.entry.GetCommands() {
		for _, e := range o.outcome.Events[i] {
			switch {
			case e.Kind == fsm.EventRevoked:
				c.revoked[request{e.Session, e.Seq}] = at + time.Duration(e.TTLNanos)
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
		released, exists := c.released(o.session, h)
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
func (c *deadlineCheck) released(session fsm.ID, h heldUntil) (at time.Duration, exists bool) {
	holds := slices.DeleteFunc(c.model.Holds(h.lock), func(x lockmodel.Hold) bool {
		return x.Session != session || x.Token != h.token && x.Former != h.token
	})
	for _, x := range holds {
		if !x.Revoked {
			return forever, true
		}
		at = max(at, c.revoked[request{session, x.Seq}])
	}
	return at, len(holds) > 0
}
