package lockmodel

import (
	"slices"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func (m *Model) plain(c *command.Command) *command.Result {
	switch k := c.Kind.(type) {
	case *command.Command_PlainAcquire, *command.Command_PlainTake, *command.Command_LongPlainTake, *command.Command_SolePlainTake:
		return m.plainAcquire(command.PlainAcquireOf(c), command.TermsOf(c), string(c.GetSolePlainTake().GetAcquireId()), false)
	case *command.Command_PlainTry:
		return m.plainAcquire(k.PlainTry.Acquire, k.PlainTry.Terms, string(k.PlainTry.AcquireId), true)
	case *command.Command_PlainCancel:
		return m.plainCancel(k.PlainCancel)
	case *command.Command_PlainRenew:
		h, r := m.plainHeld(k.PlainRenew.Owner, k.PlainRenew.Lock, k.PlainRenew.Token)
		if r != nil {
			return r
		}
		h.uncancellable = true
		return m.plainRenewed(h, k.PlainRenew.TtlNanos)
	}
	p := command.PlainReleaseOf(c)
	h, r := m.plainHeld(p.Owner, p.Lock, p.Token)
	if r != nil {
		return r
	}
	ok := code(command.Code_CODE_OK)
	ok.TtlNanos = m.sessions[h.session].ttl
	m.drop(h, command.Gone_GONE_RELEASED, command.EndReason_END_REASON_CLOSED)
	return ok
}

func (m *Model) plainAcquire(p *command.PlainAcquire, terms *command.Terms, acquire string, try bool) *command.Result {
	id := fsm.PlainID(p.Owner, p.Lock)
	x := m.sessions[id]
	if x != nil && x.owner == "" {
		if m.version < 4 || fsm.TenantOf(x.identity) == "" {
			return code(command.Code_CODE_EXISTS)
		}
		for m.sessions[id] != nil { // a tenant cannot block an owner (design section 13)
			m.end(x, command.EndReason_END_REASON_FORCED)
		}
	}
	var own []*claim
	if x = m.sessions[id]; x != nil {
		own = x.sorted()
	}
	// From version 5, an owner has one acquire at a time.
	named := slices.ContainsFunc(own, func(c *claim) bool { return !c.uncancellable && slices.Contains(c.requests, p.RequestId) })
	if m.version >= 5 && x != nil && !named && (acquire == "" || acquire != x.acquire) {
		return &command.Result{Code: command.Code_CODE_HELD, Holder: m.holder(p.Lock), OwnerBusy: true}
	}
	var h, waits *claim
	for _, c := range own {
		switch {
		case c.terms.GetMode() != terms.GetMode() || c.terms.GetPermits() != terms.GetPermits(),
			c.terms.GetLeastNanos() != 0 && c.terms.GetLeastNanos() < terms.GetLeastNanos():
			return code(command.Code_CODE_INVALID)
		case c.token != 0:
			h = c
		default:
			waits = c
		}
	}
	if h != nil {
		return m.plainAgain(h, p, terms)
	}
	c := &claim{session: id, lock: p.Lock, priority: p.Priority, uncancellable: p.RequestId == "", terms: terms}
	_, _, room := m.room(c)
	if now := room && m.first(c) && waits == nil; !now && (try || p.RequestId == "") {
		return &command.Result{Code: command.Code_CODE_HELD, Holder: m.holder(p.Lock)}
	}
	if m.version >= 5 && waits != nil && !named {
		waits.requests = []string{p.RequestId}
	}
	for _, c := range own {
		if c.requests[0] == p.RequestId {
			return m.plainRenewed(c, p.TtlNanos)
		}
	}
	if x == nil {
		x = &session{id: id, owner: p.Owner, acquire: acquire, lock: p.Lock, identity: p.Identity, ttl: p.TtlNanos, claims: map[uint64]*claim{}}
		m.sessions[id] = x
		m.tell(x, fsm.Event{Kind: fsm.EventOpened, TTLNanos: x.ttl})
	} else {
		x.ttl, x.ticks = max(x.ttl, p.TtlNanos), 0
		m.tell(x, fsm.Event{Kind: fsm.EventRenewed, TTLNanos: x.ttl})
	}
	x.made++
	c.seq = x.made
	if p.RequestId != "" {
		c.requests = []string{p.RequestId}
	}
	if waits == nil {
		m.request(c)
		return m.plainStanding(c)
	}
	// The session waits already, and gets the lock for all its requests together.
	m.add(c)
	m.promote(c.lock)
	return m.plainStanding(c)
}

// plainAgain answers an acquire by the owner that holds the lock.
func (m *Model) plainAgain(h *claim, p *command.PlainAcquire, terms *command.Terms) *command.Result {
	again := h.uncancellable || !slices.Contains(h.requests, p.RequestId)
	if p.RequestId == "" {
		h.uncancellable = true
	} else if !h.uncancellable && !slices.Contains(h.requests, p.RequestId) {
		h.requests = append(h.requests, p.RequestId)
	}
	r := m.plainRenewed(h, p.TtlNanos)
	if terms.GetLeastNanos() > 0 && h.terms.GetLeastNanos() == 0 && !h.revoked {
		h.terms = terms
		m.timed(h)
	}
	r.Renewed = again
	return r
}

func (m *Model) plainHeld(owner, lock string, token uint64) (*claim, *command.Result) {
	if m.holderClaim(lock) == nil {
		return nil, code(command.Code_CODE_NOT_HELD)
	}
	for _, h := range m.holdersOf(lock) {
		switch x := m.sessions[h.session]; {
		case x == nil || x.owner != owner:
		case h.token != token:
			return nil, code(command.Code_CODE_STALE_TOKEN)
		default:
			return h, nil
		}
	}
	if m.sessions[m.holderClaim(lock).session] == nil { // it is only kept
		return nil, code(command.Code_CODE_NOT_HELD)
	}
	return nil, &command.Result{Code: command.Code_CODE_NOT_OWNER, Holder: m.holder(lock)}
}

// plainRenewed renews the lease, unless the claim is revoked. It returns the standing
// of the claim.
func (m *Model) plainRenewed(c *claim, ttl uint64) *command.Result {
	x := m.sessions[c.session]
	if !c.revoked {
		x.ttl, x.ticks = max(x.ttl, ttl), 0
		m.tell(x, fsm.Event{Kind: fsm.EventRenewed, TTLNanos: x.ttl})
	}
	return m.plainStanding(c)
}

func (m *Model) plainStanding(c *claim) *command.Result {
	r := okWith(m.standing(c))
	r.Standings[0].Seq = 0
	r.TtlNanos = m.sessions[c.session].ttl
	return r
}

func (m *Model) plainCancel(p *command.PlainCancel) *command.Result {
	id := fsm.PlainID(p.Owner, p.Lock)
	for _, c := range m.locks[p.Lock] {
		if c.session != id || c.uncancellable || !slices.Contains(c.requests, p.RequestId) || m.sessions[id].owner == "" {
			continue
		}
		c.requests = slices.DeleteFunc(c.requests, func(r string) bool { return r == p.RequestId })
		if len(c.requests) == 0 {
			m.drop(c, command.Gone_GONE_CANCELLED, command.EndReason_END_REASON_CLOSED)
		}
		return okWith(&command.Standing{State: command.Standing_STATE_GONE, Lock: p.Lock, Token: c.token, Gone: command.Gone_GONE_CANCELLED})
	}
	return code(command.Code_CODE_NOT_WAITING)
}
