package sim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// waitsCheck checks that each call for a lock ends exactly once: it is granted, refused,
// cancelled or timed out, or it ends with its session. One grant answers one call. While
// there is no fault, the cluster has a wait for every waiting call, and no other waits.
type waitsCheck struct {
	calm    *calm
	beliefs *beliefs
	calls   map[uint64]asked         // the calls that have not ended
	granted map[uint64]time.Duration // when each token was granted last
	// grants says how often each token was granted, because those who share a lock have one
	// token. told says how many calls were answered with it.
	grants, told map[uint64]int
	plain        map[fsm.ID]int // how many callers each plain session has now
	// since says when a session was first found with more waits than callers. It covers
	// the time since the last fault. 0 means that the session may have had too many
	// already when that time began, which is no error.
	since map[fsm.ID]time.Duration
}

// forgottenMax limits two things while there is no fault: how long a call may wait
// without the cluster knowing of it, and how long the cluster may keep a wait that has no
// caller.
const forgottenMax = time.Second

func newWaitsCheck(c *calm, b *beliefs) *waitsCheck {
	return &waitsCheck{
		calm: c, beliefs: b, calls: map[uint64]asked{}, granted: map[uint64]time.Duration{}, grants: map[uint64]int{}, told: map[uint64]int{},
		plain: map[fsm.ID]int{},
	}
}

func (c *waitsCheck) name() string { return "waits" }

func (c *waitsCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		o.events(func(e fsm.Event) {
			if e.Kind == fsm.EventOpened { // plain sessions reuse their ids
				delete(c.since, e.Session)
			}
		})
		for _, x := range o.changes {
			if x.Became == lockmodel.Held {
				c.granted[x.Token] = at
				c.grants[x.Token]++
				if x.Former != 0 { // a conversion answers no call: the one for this hold was answered before
					c.told[x.Token]++
				}
			}
		}
	case asked:
		o.began = at
		c.calls[o.call] = o
	case answered:
		return c.answer(o)
	case calling:
		c.plain[o.session] += o.more
	case census:
		if o.leader && c.calm.settled(at) > forgottenMax {
			return cmp.Or(c.look(at, o), c.abandoned(at, o))
		}
		if o.leader {
			c.since = nil
		}
	case ended:
		if len(c.calls) > 0 {
			return fmt.Sprintf("%d calls have not ended", len(c.calls))
		}
	}
	return ""
}

func (c *waitsCheck) answer(o answered) string {
	a, open := c.calls[o.call]
	delete(c.calls, o.call)
	switch {
	case !open:
		return fmt.Sprintf("call %d ended twice", o.call)
	case o.token == 0:
		return ""
	case c.told[o.token] >= max(1, c.grants[o.token]):
		return fmt.Sprintf("%s was told of token %d of %s, which answered another call", a.by, o.token, a.lock)
	}
	c.told[o.token]++
	if c.granted[o.token] < a.began {
		return fmt.Sprintf("%s asked for %s at %v, and was told of token %d, granted at %v", a.by, a.lock, a.began, o.token, c.granted[o.token])
	}
	return ""
}

// look finds calls of which the cluster knows nothing. For each call the state must have a
// wait, or a grant of which the caller has not heard yet.
func (c *waitsCheck) look(at time.Duration, o census) string {
	known := make(map[believer]int, len(o.sessions))
	for _, s := range o.sessions {
		known[c.beliefs.owners[s.ID]] += s.Waits
	}
	for _, x := range o.holds {
		if token := x.Holder.GetToken(); c.told[token] < max(1, c.grants[token]) {
			known[c.beliefs.owners[sessionOf(x)]]++
		}
	}
	calls := make(map[believer]int)
	for _, a := range c.calls {
		stirred, stopped := a.by.Stirred()
		if at-a.began > forgottenMax && !stopped && at-stirred > forgottenMax && a.by.Believes() {
			calls[a.by]++
		}
	}
	for by, n := range calls {
		if has := known[by]; has < n {
			return fmt.Sprintf("%d calls of %s wait, and the state knows of %d", n, by, has)
		}
	}
	return ""
}

// abandoned finds waits that no longer have a caller, and should have been cancelled.
func (c *waitsCheck) abandoned(at time.Duration, o census) string {
	calls := make(map[believer]int)
	for _, a := range c.calls {
		calls[a.by]++
	}
	since := make(map[fsm.ID]time.Duration)
	for _, s := range o.sessions {
		if fsm.TenantOf(s.Identity) == lyingTenant {
			continue
		}
		callers := c.plain[s.ID]
		silent := false // the process cannot cancel its waits now, or could not until just now
		if by := c.beliefs.owners[s.ID]; by != nil {
			callers = calls[by]
			stirred, stopped := by.Stirred()
			silent = stopped || at-stirred < forgottenMax || !by.Believes()
		}
		more := s.Waits > callers && !silent
		first, known := c.since[s.ID]
		switch {
		case c.since == nil || known && first == 0:
			// A plain session can have a wait left from an agent that died. It keeps that
			// wait for as long as its owner asks for the lock.
			if more || s.Plain {
				since[s.ID] = 0
			}
		case more && !known:
			since[s.ID] = at
		case more:
			since[s.ID] = first
			if at-first > forgottenMax {
				return fmt.Sprintf("session %x (%s) has %d waits, and %d callers", s.ID[:4], s.Owner+s.Agent, s.Waits, callers)
			}
		}
	}
	c.since = since
	return ""
}
