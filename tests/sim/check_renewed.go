package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// renewedCheck checks that no session and no hold is lost without a reason:
//
//   - While there is no fault, a living process renews its session in time. So the session
//     must not expire, and none of its holds may be lost.
//   - A session must not be ended because its processes have exited while one of them
//     lives.
type renewedCheck struct {
	calm    *calm
	beliefs *beliefs
	revoked map[uint64]bool
}

func newRenewedCheck(c *calm, b *beliefs) *renewedCheck {
	return &renewedCheck{calm: c, beliefs: b, revoked: map[uint64]bool{}}
}

func (c *renewedCheck) name() string { return "renewed" }

func (c *renewedCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case revoking:
		c.revoked[o.token] = true
	case lost:
		if !c.beliefs.namesHold(c.revoked, o.by, o.token) && c.calm.spared(at, o.by) {
			return fmt.Sprintf("%s lost %s with token %d though nothing was wrong", o.by, o.lock, o.token)
		}
	case *committed:
		for _, x := range o.changes {
			if x.Former != 0 && c.revoked[x.Former] {
				c.revoked[x.Token] = true
			}
		}
		var wrong string
		o.events(func(e fsm.Event) {
			if e.Kind == fsm.EventRevoked {
				c.revoked[e.Token] = true
			}
			by := c.beliefs.owners[e.Session]
			switch {
			case e.Kind != fsm.EventEnded || by == nil:
			case e.Reason == command.EndReason_END_REASON_EXPIRED && c.calm.spared(at, by):
				wrong = fmt.Sprintf("the session %x of %s expired though nothing was wrong", e.Session[:4], by)
			case e.Reason == command.EndReason_END_REASON_EXITED:
				if _, lives, _ := by.Joined(); lives || !by.Exited() {
					wrong = fmt.Sprintf("the session %x of %s ended as if all its processes were gone", e.Session[:4], by)
				}
			}
		})
		return wrong
	}
	return ""
}
