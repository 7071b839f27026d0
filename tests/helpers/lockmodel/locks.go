package lockmodel

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// claim is a wait, or a hold if it has a token.
type claim struct {
	session       fsm.ID
	seq           uint64
	lock          string
	priority      int32
	token         uint64
	revoked       bool
	requests      []string
	uncancellable bool

	terms      *command.Terms // nil: an ordinary exclusive lock
	permit     uint32
	former     uint64 // the token before the last convert
	passed     uint32
	changes    uint64 // of its minimum time
	ticks      uint64 // since its minimum time began, or passed last rose
	asked      bool
	by, reason string
	// owner and agent are set if the holder is gone, and the lock is kept for its minimum time.
	owner, agent string
}

func (c *claim) named(token uint64) bool {
	return token == c.token || token != 0 && token == c.former
}

// add puts a claim behind all those of its lock that have the same or a higher priority.
func (m *Model) add(c *claim) {
	all := m.locks[c.lock]
	at := len(all)
	for at > 0 && all[at-1].priority < c.priority {
		at--
	}
	m.locks[c.lock] = slices.Insert(all, at, c)
	if x := m.sessions[c.session]; x != nil {
		x.claims[c.seq] = c
	}
}

// forget undoes add.
func (m *Model) forget(c *claim) {
	m.locks[c.lock] = slices.DeleteFunc(m.locks[c.lock], func(o *claim) bool { return o == c })
	if len(m.locks[c.lock]) == 0 {
		delete(m.locks, c.lock)
	}
	if x := m.sessions[c.session]; x != nil {
		delete(x.claims, c.seq)
	}
}

// claims returns the claims of all locks.
func (m *Model) claims() iter.Seq[*claim] {
	return func(yield func(*claim) bool) {
		for _, all := range m.locks {
			for _, c := range all {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// holdersOf returns all holds of a lock, sorted by permit and session.
func (m *Model) holdersOf(lock string) (holds []*claim) {
	for _, c := range m.locks[lock] {
		if c.token != 0 {
			holds = append(holds, c)
		}
	}
	slices.SortFunc(holds, func(a, b *claim) int {
		return cmp.Or(cmp.Compare(a.permit, b.permit), bytes.Compare(a.session[:], b.session[:]), cmp.Compare(a.seq, b.seq))
	})
	return holds
}

func (m *Model) holderClaim(lock string) *claim {
	holds := m.holdersOf(lock)
	for _, h := range holds {
		if m.sessions[h.session] != nil {
			return h
		}
	}
	if len(holds) > 0 {
		return holds[0]
	}
	return nil
}

func (m *Model) queueOf(lock string) (waits []*claim) {
	for _, c := range m.locks[lock] {
		if c.token == 0 {
			waits = append(waits, c)
		}
	}
	return waits
}

func (m *Model) holder(lock string) *command.Holder {
	c := m.holderClaim(lock)
	if c == nil {
		return nil
	}
	h := &command.Holder{Owner: c.owner, Agent: c.agent, Token: c.token, Mode: c.terms.GetMode(), Permit: c.permit}
	if x := m.sessions[c.session]; x != nil {
		h.Session, h.Owner, h.Agent = x.id[:], cmp.Or(x.owner, x.identity), x.agent
	}
	return h
}

func (m *Model) standing(c *claim) *command.Standing {
	if c.token != 0 {
		return &command.Standing{
			Seq: c.seq, State: command.Standing_STATE_HELD, Lock: c.lock, Token: c.token, Revoked: c.revoked,
			Mode: c.terms.GetMode(), Permit: c.permit, Asked: c.asked, By: c.by, Reason: c.reason,
		}
	}
	at := slices.Index(m.queueOf(c.lock), c)
	return &command.Standing{Seq: c.seq, State: command.Standing_STATE_WAITING, Lock: c.lock, Position: uint64(at + 1)}
}

func okWith(st *command.Standing) *command.Result {
	return &command.Result{Code: command.Code_CODE_OK, Standings: []*command.Standing{st}}
}

// room reports whether a claim could hold its lock now, with which permit, and with whose
// token.
func (m *Model) room(c *claim) (token uint64, permit uint32, ok bool) {
	holds, mode := m.holdersOf(c.lock), c.terms.GetMode()
	if len(holds) == 0 {
		return 0, 0, true
	}
	if mode == command.Mode_MODE_EXCLUSIVE || holds[0].terms.GetMode() != mode {
		return 0, 0, false
	}
	if mode == command.Mode_MODE_SHARED {
		some := slices.ContainsFunc(holds, func(h *claim) bool { return !h.revoked })
		return holds[0].token, 0, some && holds[0].token > m.raisedFrom && m.token < holds[0].token+1<<40
	}
	full := func(h *claim) bool { return len(holds) >= int(h.terms.Permits) }
	if m.version >= command.VersionSafeDefaults && (full(c) || slices.ContainsFunc(holds, full)) {
		return 0, 0, false
	}
	for slices.ContainsFunc(holds, func(h *claim) bool { return h.permit == permit }) {
		permit++
	}
	return 0, permit, permit < c.terms.Permits
}

// first reports whether no wait comes before a new claim.
func (m *Model) first(c *claim) bool {
	q := m.queueOf(c.lock)
	return len(q) == 0 || q[0].priority < c.priority
}

// hold makes a claim a hold, if it has room.
func (m *Model) hold(c *claim) bool {
	token, permit, ok := m.room(c)
	if !ok {
		return false
	}
	joins := token != 0
	if !joins {
		m.token++
		token = m.token
	}
	c.token, c.permit = token, permit
	m.note(Held, c).Joins = joins
	return true
}

// request adds a new claim, and grants it if it is the first and has room.
func (m *Model) request(c *claim) {
	granted := m.first(c) && m.hold(c)
	m.add(c)
	if granted {
		m.timed(c)
	}
}

// drop removes a claim and remembers the reason. If it was the last one of a plain
// session, the session ends.
func (m *Model) drop(c *claim, why command.Gone, reason command.EndReason) {
	m.remove(c, why, reason)
	m.promote(c.lock)
}

// remove does what drop does, but the lock is not passed on.
func (m *Model) remove(c *claim, why command.Gone, reason command.EndReason) {
	x := m.sessions[c.session]
	known := c.seq <= x.mark || x.acked[c.seq]
	m.vacate(x, c, why == command.Gone_GONE_RELEASED || why == command.Gone_GONE_LOST || why == command.Gone_GONE_UNNAMED && known)
	if x.owner == "" {
		if !known {
			x.done[c.seq] = done{kind: "acquire", gone: why, lock: c.lock}
		}
	} else if len(x.claims) == 0 {
		delete(m.sessions, x.id)
		m.tell(x, fsm.Event{Kind: fsm.EventEnded, Reason: reason})
	}
}

// promote grants the lock to the first waiters, as long as there is room for the first.
func (m *Model) promote(lock string) {
	for {
		q := m.queueOf(lock)
		if len(q) == 0 || !m.hold(q[0]) {
			return
		}
		c := q[0]
		x := m.sessions[c.session]
		if x.owner != "" && m.version >= 5 { // the grant answers the owner's newest request
			own := x.sorted()
			c.requests = own[len(own)-1].requests
		}
		for _, o := range q[1:] {
			if x.owner != "" && o.session == x.id { // before version 5, one grant answers all requests of an owner
				if m.version < 5 {
					c.requests = append(c.requests, o.requests...)
				}
				m.forget(o)
			}
		}
		m.tell(x, fsm.Event{Kind: fsm.EventGranted, Seq: c.seq, Token: c.token, Lock: lock})
		m.timed(c)
	}
}

func holdsFirst(a, b *claim) int { return cmp.Compare(min(b.token, 1), min(a.token, 1)) }

// promoteAll passes on the locks of claims that have ended: first those of the holds.
func (m *Model) promoteAll(ended []*claim) {
	slices.SortStableFunc(ended, holdsFirst)
	for _, c := range ended {
		m.promote(c.lock)
	}
}
