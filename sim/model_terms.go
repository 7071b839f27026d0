package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// terms say how a lock is wanted or held.
type terms struct {
	mode    command.Mode
	permits uint32 // how many permits there are
	permit  uint32 // the number of a hold's permit
	// joins: others shared the lock already when it was granted. So the hold has their token.
	joins bool
	// least is for how long the lock stays taken at least. It is 0 if that time is over.
	least time.Duration
	// kept: the holder is gone, and the lock is taken only because of its minimum time.
	kept    bool
	revoked bool
	former  uint64 // the token before the last conversion
}

// named reports whether a client that names this token means the hold. After a conversion, it
// may not know the new token yet.
func (x *modelClaim) named(token uint64) bool {
	return token == x.token || token != 0 && token == x.former
}

// fits reports whether the lock has room for one more claim beside the present holds.
func (l *modelLock) fits(x *modelClaim) bool {
	if len(l.holds) == 0 {
		return true
	}
	if l.holds[0].mode != x.mode {
		return false
	}
	switch x.mode {
	case command.Mode_MODE_SHARED:
		// If all holders have to give the lock up, nobody joins them.
		return !l.closed && slices.ContainsFunc(l.holds, func(y *modelClaim) bool { return !y.revoked })
	case command.Mode_MODE_PERMIT:
		for permit := range x.permits {
			if !l.gave(permit) {
				return true
			}
		}
	}
	return false
}

// gave reports whether somebody has the permit with this number.
func (l *modelLock) gave(permit uint32) bool {
	return slices.ContainsFunc(l.holds, func(y *modelClaim) bool { return y.permit == permit })
}

// first reports whether a new claim comes before all that wait. Claims of the same priority
// are served in their order, so readers that come later do not overtake a writer.
func (l *modelLock) first(x *modelClaim) bool {
	next := l.next()
	return next == nil || next.priority < x.priority
}

// open reports whether a new claim can have the lock at once.
func (l *modelLock) open(x *modelClaim) bool { return l.fits(x) && l.first(x) }

// excludes says why the lock cannot be granted with this token and permit, or "" if it can.
func (l *modelLock) excludes(x *modelClaim, token uint64, permit uint32) string {
	if len(l.holds) == 0 {
		return ""
	}
	other := l.holds[0]
	switch {
	case other.mode != x.mode || x.mode == command.Mode_MODE_EXCLUSIVE:
		return fmt.Sprintf("%s is granted with token %d, and is held with token %d", x.lock, token, other.token)
	case x.mode == command.Mode_MODE_SHARED && token != other.token:
		return fmt.Sprintf("%s is shared with token %d, and others have token %d", x.lock, token, other.token)
	case x.mode == command.Mode_MODE_PERMIT && (l.gave(permit) || permit >= x.permits):
		return fmt.Sprintf("%s: permit %d of %d is given, and somebody has it, or there is none", x.lock, permit, x.permits)
	}
	return ""
}

// convert follows the answer to a conversion: a writer becomes a reader, or the only reader
// becomes the writer.
func (m *model) convert(c *command.Command, r *command.Result) string {
	k := c.GetConvert()
	if k == nil {
		return ""
	}
	var x *modelClaim
	for _, y := range m.sessions[fsm.ID(c.Session)].claims {
		if y.seq == k.Hold && y.token != 0 {
			x = y
		}
	}
	switch {
	case r.Code == command.Code_CODE_HELD && x != nil && len(m.lock(x.lock).holds) == 1:
		return "is refused, and nobody else shares the lock"
	case r.Code != command.Code_CODE_OK:
		return ""
	case x == nil || len(r.Standings) != 1:
		return "converts what is not held"
	}
	token := r.Standings[0].Token
	switch {
	case x.mode == k.Mode && token == x.token:
		return ""
	case x.mode == k.Mode || token <= m.token:
		return fmt.Sprintf("%s had token %d, and has token %d after a conversion", x.lock, x.token, token)
	case len(m.lock(x.lock).holds) > 1:
		return fmt.Sprintf("%s is converted, and %d hold it", x.lock, len(m.lock(x.lock).holds))
	}
	was := x.token
	m.changes = append(m.changes, change{became: over, session: x.session, seq: x.seq, lock: x.lock, token: was, terms: x.terms})
	x.former, x.token, x.mode, x.joins, m.token = was, token, k.Mode, false, token
	m.changes = append(m.changes, change{became: held, session: x.session, seq: x.seq, lock: x.lock, token: token, terms: x.terms, former: was})
	return ""
}

// setMinimum follows the answer to a change of a minimum time.
func (m *model) setMinimum(c *command.Command, r *command.Result) string {
	k := c.GetSetMinimum()
	if k == nil || r.Code != command.Code_CODE_OK {
		return ""
	}
	for _, x := range m.sessions[fsm.ID(c.Session)].claims {
		if x.seq == k.Hold && x.token != 0 && x.named(k.Token) && r.Standings[0].Token == x.token {
			x.least = time.Duration(k.LeastNanos)
			return ""
		}
	}
	return "changes the minimum time of what is not held with this token"
}

// elapsed follows the end of a minimum time. If the holder is gone, the lock is free.
func (m *model) elapsed(lock string, token uint64) {
	for _, x := range m.lock(lock).holds {
		if x.token == token {
			x.least = 0
		}
	}
	m.endKept(lock, token)
}

// endKept frees a lock that is taken only because of its minimum time. Token 0 means any.
func (m *model) endKept(lock string, token uint64) {
	l := m.lock(lock)
	l.holds = slices.DeleteFunc(l.holds, func(x *modelClaim) bool {
		ends := x.kept && (token == 0 || x.token == token)
		if ends {
			m.changes = append(m.changes, change{became: over, lock: x.lock, token: x.token, terms: x.terms})
		}
		return ends
	})
}
