package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// ttlCheck checks that a plain session expires no sooner than one TTL of true time after its last
// renewal, although leaders change. Unlike leaseCheck, it needs no caller who still believes in
// the lock.
type ttlCheck struct {
	ends map[fsm.ID]time.Duration // the earliest end of each plain session
	// off switches it off: clocks are out of bounds, so the leader's measurements are meaningless.
	off bool
}

func (c *ttlCheck) name() string { return "ttl" }

func (c *ttlCheck) see(at time.Duration, o any) (wrong string) {
	entry, is := o.(*committed)
	if !is || c.off {
		return ""
	}
	entry.events(func(e fsm.Event) {
		switch {
		case e.Incarnation != 0:
		case e.Kind == fsm.EventOpened, e.Kind == fsm.EventRenewed:
			c.ends[e.Session] = at + time.Duration(e.TTLNanos)
		case e.Kind == fsm.EventEnded:
			if early := c.ends[e.Session] - at; early > 0 && e.Reason == command.EndReason_END_REASON_EXPIRED {
				wrong = fmt.Sprintf("the plain session %x expired %v before the end of its TTL", e.Session[:4], early)
			}
			delete(c.ends, e.Session)
		}
	})
	return wrong
}
