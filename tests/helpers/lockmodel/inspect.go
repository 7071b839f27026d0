package lockmodel

import (
	"iter"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Hold describes a hold.
type Hold struct {
	// Session is zero if the holder is gone, and the lock is kept for its minimum time.
	Session fsm.ID
	Seq     uint64
	Lock    string
	// Former is the token before the last conversion, or 0.
	Token, Former uint64
	Mode          command.Mode
	Permit        uint32
	Minimum       time.Duration
	Revoked       bool
}

// Change is a change of a hold. A conversion is two: the old token is Over, and the new one Held.
type Change struct {
	Became Status
	Hold
	// Joins is true for a grant of a lock that others share already, and whose token it has.
	Joins bool
}

// Status is what has become of a hold.
type Status int

// A hold is Kept if its holder is gone before the end of its minimum time. It is Over after that.
const (
	Held Status = iota + 1
	Kept
	Over
)

func (c *claim) describe() Hold {
	return Hold{
		Session: c.session, Seq: c.seq, Lock: c.lock, Token: c.token, Former: c.former,
		Mode: c.terms.GetMode(), Permit: c.permit, Minimum: time.Duration(c.terms.GetLeastNanos()), Revoked: c.revoked,
	}
}

func (m *Model) note(became Status, c *claim) *Change {
	m.changes = append(m.changes, Change{Became: became, Hold: c.describe()})
	return &m.changes[len(m.changes)-1]
}

// Holds returns the holds of a lock.
func (m *Model) Holds(lock string) (holds []Hold) {
	for _, c := range m.holdersOf(lock) {
		holds = append(holds, c.describe())
	}
	return holds
}

// Lease returns a session's TTL, and how much of it a new leader takes for used up. It returns
// false if there is no such session.
func (m *Model) Lease(id fsm.ID) (ttl, used time.Duration, exists bool) {
	x := m.sessions[id]
	if x == nil {
		return 0, 0, false
	}
	return time.Duration(x.ttl), time.Duration(age(x.ticks)), true
}

// age is the time that so many ticks prove: the first two do not count.
func age(ticks uint64) uint64 { return (max(ticks, 2) - 2) * command.TickNanos }

// Standings returns the status of every hold and wait, with its session.
func (m *Model) Standings() iter.Seq2[fsm.ID, *command.Standing] {
	return func(yield func(fsm.ID, *command.Standing) bool) {
		for c := range m.claims() {
			if !yield(c.session, m.standing(c)) {
				return
			}
		}
	}
}
