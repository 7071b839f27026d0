package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// leakCheck checks that nothing is left behind (design sections 5 and 6). A session or hold
// has a believer if a living process thinks that it has it. Without a believer it must end
// within about its lease: after a kill, after a process was stopped for long, and after a
// grant of which the caller never heard.
type leakCheck struct {
	calm    *calm
	beliefs *beliefs
	// When each session and each hold was first found without a believer. A renewal of a
	// session resets its time. So does its opening: plain sessions reuse their ids, and a slow
	// leader may have shown the previous one after its end.
	sessions map[fsm.ID]time.Duration
	holds    map[holdID]time.Duration
	// When each session was first found to list a process that is gone, and when the process
	// that had opened it was first found gone.
	listed, exited map[fsm.ID]time.Duration
}

// holdID names one hold. The token alone does not, because readers share theirs.
type holdID struct {
	session fsm.ID
	token   uint64
}

func newLeakCheck(c *calm, b *beliefs) *leakCheck {
	return &leakCheck{
		calm: c, beliefs: b, sessions: map[fsm.ID]time.Duration{}, holds: map[holdID]time.Duration{},
		listed: map[fsm.ID]time.Duration{}, exited: map[fsm.ID]time.Duration{},
	}
}

func (c *leakCheck) name() string { return "leak" }

func (c *leakCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		o.events(func(e fsm.Event) {
			if e.Kind == fsm.EventOpened || e.Kind == fsm.EventRenewed || e.Kind == fsm.EventEnded {
				delete(c.sessions, e.Session)
			}
		})
	case census:
		if o.leader {
			return c.look(at, o)
		}
	}
	return ""
}

func (c *leakCheck) look(at time.Duration, o census) string {
	held := c.beliefs.held()
	plain := make(map[fsm.ID]bool)
	for _, x := range o.holds {
		id, token := sessionOf(x), x.Holder.GetToken()
		if id == (fsm.ID{}) { // it is kept for its minimum time, and Settled waits for the end
			continue
		}
		if fsm.TenantOf(x.Identity) == lyingTenant {
			continue
		}
		plain[id] = held[token]
		// A plain hold, or one whose session a joined process keeps alive, lives as long
		// as its session. The loop below looks at that.
		if by := c.beliefs.owners[id]; x.Plain || by != nil && inherited(by) {
			continue
		}
		if alone(c.holds, holdID{id, token}, held[token], at) > c.patience(at, x.TTLNanos) {
			return fmt.Sprintf("%s is held with token %d, TTL %v, but no process believes that it holds it", x.Lock, token, time.Duration(x.TTLNanos))
		}
	}
	for _, s := range o.sessions {
		if fsm.TenantOf(s.Identity) == lyingTenant {
			continue
		}
		// A plain session lives for its hold, or for its waits. The simulation does not
		// follow the callers of plain waits here, so any wait counts as a believer.
		believed := s.Plain && (plain[s.ID] || s.Waits > 0)
		most := c.patience(at, s.TTLNanos)
		if by := c.beliefs.owners[s.ID]; by != nil {
			_, stopped := by.Stirred()
			believed = by.Believes() && !stopped || inherited(by)
			// With several processes, it may take a whole lease until the cluster knows
			// that the last one has exited. So this is only for sessions of one process.
			//
			// A process may have ended its session while its agent could not reach the leader.
			// If the agent was restarted then, it does not know the session any more. It
			// notices the exit only when it looks for processes that are gone.
			within := exitMax
			if o.strays[s.ID] {
				within = strayMax
			}
			joined, _, _ := by.Joined()
			if long := alone(c.exited, s.ID, !by.Exited(), at); long > within && !by.Unseen() && !joined && c.calm.settled(at) > within {
				return fmt.Sprintf("session %x lives %v after its process has exited", s.ID[:4], long)
			}
		}
		// Until the opener resumes, a restarted agent can only end a session, which needs all its processes gone.
		mayList := o.gone[s.ID] == 0 || o.strays[s.ID] && o.gone[s.ID] < len(s.Processes)
		if long := alone(c.listed, s.ID, mayList, at); long > strayMax && c.calm.settled(at) > long {
			return fmt.Sprintf("session %x lists %d processes that are gone", s.ID[:4], o.gone[s.ID])
		}
		if s.Answers > answersKept && !overloads(c.beliefs.owners[s.ID]) {
			return fmt.Sprintf("session %x keeps %d answers, although the client has received them", s.ID[:4], s.Answers)
		}
		if alone(c.sessions, s.ID, believed, at) > most {
			return fmt.Sprintf("session %x (%s), TTL %v, still exists, but no running process believes that it has it", s.ID[:4], s.Owner+s.Agent, time.Duration(s.TTLNanos))
		}
	}
	return ""
}

// inherited reports whether the process that opened the session has exited, and one that
// joined it keeps it alive.
func inherited(by believer) bool {
	_, _, runs := by.Joined()
	return by.Exited() && runs
}

// answersKept is the most stored answers that a session may have. A process of a schedule
// never waits for nearly as many.
const answersKept = 24

const (
	// exitMax is how long a session may live after the exit of its process. The kernel
	// tells the agent of the exit, and the agent tells the cluster (design section 6).
	exitMax = time.Second
	// strayMax is how long a session may list a process that is gone. After its restart, an
	// agent looks only every 2 s for processes that had joined a session.
	strayMax = 3 * time.Second
)

// alone returns for how long something has had no believer. since remembers when that
// began; believed says whether there is a believer now.
func alone[K comparable](since map[K]time.Duration, what K, believed bool, at time.Duration) time.Duration {
	if believed {
		delete(since, what)
		return 0
	}
	first, known := since[what]
	if !known {
		since[what], first = at, at
	}
	return at - first
}

// patience returns how long something with this TTL may live without a believer. There is
// no limit if the last fault was so recent that it can be the reason.
func (c *leakCheck) patience(at time.Duration, ttlNanos uint64) time.Duration {
	if most := outlives(time.Duration(ttlNanos)); c.calm.quiet(at) > most {
		return most
	}
	return forever
}

// outlives returns how long a lease may last after its last believer is gone: 1.35 TTL,
// plus a second for the leader's next tick and a commit (design section 6).
func outlives(ttl time.Duration) time.Duration { return ttl*135/100 + calmGrace/3 }
