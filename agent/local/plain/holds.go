package plain

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// holdTable tracks the plain holds that were last acquired or renewed through this agent, for
// metrics, drains and heldBefore. The agent does not learn of releases through other agents, so a hold stays
// listed until its holder deadline, or until it is released here. The Client's mutex guards the
// table.
type holdTable struct {
	held    map[fsm.ID]hold
	sweepAt int
	sweptAt time.Duration // when expired holds were last removed
	// lost is called for each hold that has ended without a release. It may be nil.
	lost func(x hold, now time.Duration)
}

type hold struct {
	lock       string
	owner      string
	token      uint64
	acquire    acquireID // zero if the hold was only renewed here
	deadline   time.Duration
	ttl        time.Duration
	granted    time.Duration // 0: granted elsewhere, or before this agent's start
	seen       time.Duration // when it was first acquired or renewed here; put sets it
	applied    uint64        // the leader's applied index in its last answer; 0: not known
	revoked    bool
	attempted  bool         // its owner has tried to renew or release it here during this lease
	endedEarly bool         // the leader has said before the deadline that the hold is gone
	caller     audit.Caller // who acquired or renewed it last
}

// sweepMin is the table size that triggers the first sweep of expired holds. The next sweep comes
// when the table has doubled.
const sweepMin = 1024

func (t *holdTable) put(id fsm.ID, x hold, now time.Duration) {
	if t.held == nil {
		t.held, t.sweepAt = make(map[fsm.ID]hold), sweepMin
	}
	x.seen = now
	if old, have := t.held[id]; have && old.token == x.token {
		x.seen, x.acquire = old.seen, cmp.Or(x.acquire, old.acquire)
	} else if have {
		t.end(old, now)
	}
	t.held[id] = x
	if len(t.held) >= t.sweepAt {
		t.sweepAt = max(sweepMin, 2*t.count(now))
	}
}

func (t *holdTable) end(x hold, now time.Duration) {
	if t.lost != nil {
		t.lost(x, now)
	}
}

// count deletes the holds whose holder deadline has passed, and returns how many are left.
func (t *holdTable) count(now time.Duration) int {
	t.sweptAt = now
	for id, x := range t.held {
		if now >= x.deadline {
			delete(t.held, id)
			t.end(x, now)
		}
	}
	return len(t.held)
}

// Count returns how many acquires wait in the queue of their lock, and how many plain holds
// were last acquired or renewed here and have not expired.
func (c *Client) Count() (waits, holds int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.waits {
		if w.queued != 0 {
			waits++
		}
	}
	return waits, c.holds.count(c.cfg.Clock())
}

// HoldAges lists the holds that Count counts.
func (c *Client) HoldAges() (holds []measure.Hold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Clock()
	for _, x := range c.holds.held {
		if now < x.deadline {
			holds = append(holds, measure.Hold{Lock: x.lock, Age: now - x.seen})
		}
	}
	return holds
}

// LeaseLeft returns the longest time left until the holder deadline of any plain hold tracked here.
func (c *Client) LeaseLeft() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Clock()
	for _, x := range c.holds.held {
		longest = max(longest, x.deadline-now)
	}
	return longest
}

// Hold is a lock that was last acquired or renewed here, without a session.
type Hold struct {
	Lock, Owner string
	Token       uint64
	// Applied is a log index at which the state has this hold, unless it has ended. 0: not known.
	Applied uint64
}

// Holds returns the unexpired plain holds that were last acquired or renewed here, sorted by lock
// name. Some may have been released at another agent.
func (c *Client) Holds() []Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds.count(c.cfg.Clock())
	var out []Hold
	for _, x := range c.holds.held {
		out = append(out, Hold{Lock: x.lock, Owner: x.owner, Token: x.token, Applied: x.applied})
	}
	slices.SortFunc(out, func(a, b Hold) int { return cmp.Compare(a.Lock, b.Lock) })
	return out
}
