package lockmodel

import (
	"bytes"
	"slices"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func (m *Model) acquire(x *session, seq uint64, a *command.Acquire, terms *command.Terms) *command.Result {
	c := &claim{session: x.id, seq: seq, lock: a.Lock, priority: a.Priority, terms: terms}
	if _, _, room := m.room(c); a.Try && (!room || !m.first(c)) {
		x.done[seq] = done{kind: "acquire", gone: command.Gone_GONE_REFUSED, lock: a.Lock}
		r := okWith(m.seqStanding(x, seq))
		r.Code, r.Holder = command.Code_CODE_HELD, m.holder(a.Lock)
		return r
	}
	m.request(c)
	return okWith(m.standing(c))
}

func (m *Model) release(x *session, seq uint64, r *command.Release) *command.Result {
	c := x.claims[r.Hold]
	if c == nil || c.token == 0 {
		return code(command.Code_CODE_NOT_HELD)
	}
	if !c.named(r.Token) {
		return code(command.Code_CODE_STALE_TOKEN)
	}
	why, reason := command.Gone_GONE_RELEASED, command.EndReason_END_REASON_CLOSED
	if seq == 0 && c.revoked {
		why, reason = command.Gone_GONE_REVOKED, command.EndReason_END_REASON_FORCED
	}
	if r.Lost {
		why, reason = command.Gone_GONE_LOST, command.EndReason_END_REASON_CLOSED
	}
	if seq == 0 {
		m.tell(x, fsm.Event{Kind: fsm.EventGone, Seq: c.seq, Token: c.token, Lock: c.lock, Gone: why})
	}
	m.drop(c, why, reason)
	return code(command.Code_CODE_OK)
}

func (m *Model) convert(x *session, k *command.Convert) *command.Result {
	c := x.claims[k.Hold]
	switch {
	case c == nil || c.token == 0:
		return code(command.Code_CODE_NOT_HELD)
	case !c.named(k.Token):
		return code(command.Code_CODE_STALE_TOKEN)
	case c.terms.GetMode() == k.Mode:
		return okWith(m.standing(c))
	case c.revoked:
		return code(command.Code_CODE_NOT_HELD)
	case c.terms.GetMode() == command.Mode_MODE_PERMIT || c.terms.GetLeastNanos() > 0:
		return code(command.Code_CODE_INVALID)
	case len(m.holdersOf(c.lock)) > 1:
		return &command.Result{Code: command.Code_CODE_HELD, Holder: m.holder(c.lock)}
	}
	m.note(Over, c)
	m.token++
	c.former, c.token, c.terms = c.token, m.token, &command.Terms{Mode: k.Mode}
	m.note(Held, c)
	m.promote(c.lock)
	return okWith(m.standing(c))
}

func (m *Model) describe(x *session, d *command.Describe) *command.Result {
	switch c := x.claims[d.Hold]; {
	case c == nil || c.token == 0:
		return code(command.Code_CODE_NOT_HELD)
	case !c.named(d.Token):
		return code(command.Code_CODE_STALE_TOKEN)
	default:
		return okWith(m.standing(c))
	}
}

func (m *Model) reclaim(r *command.Reclaim) *command.Result {
	holds := m.holdersOf(r.Lock)
	if len(holds) == 0 {
		return code(command.Code_CODE_NOT_FOUND)
	}
	holds = slices.DeleteFunc(holds, func(c *claim) bool {
		return r.Token != 0 && !c.named(r.Token) || r.Until != 0 && c.token > r.Until || len(r.Holder) > 0 && !bytes.Equal(r.Holder, c.session[:])
	})
	if len(holds) == 0 {
		return code(command.Code_CODE_STALE_TOKEN)
	}
	out := code(command.Code_CODE_OK)
	for i, c := range holds {
		if m.reclaimOne(c, r) && i == 0 {
			out = okWith(m.standing(c))
		}
	}
	m.promote(r.Lock)
	return out
}

// reclaimOne returns false if the hold has ended, or if its holder is gone.
func (m *Model) reclaimOne(c *claim, r *command.Reclaim) bool {
	x := m.sessions[c.session]
	e := fsm.Event{Seq: c.seq, Token: c.token, Lock: c.lock, By: r.By, Text: r.Reason}
	switch {
	case x == nil && r.How == command.Reclaim_HOW_ASK:
		return false
	case x == nil:
		m.vacate(nil, c, false)
		return false
	case r.How == command.Reclaim_HOW_NOW:
		m.tell(x, fsm.Event{Kind: fsm.EventGone, Seq: c.seq, Token: c.token, Lock: c.lock, Gone: command.Gone_GONE_REVOKED})
		m.remove(c, command.Gone_GONE_REVOKED, command.EndReason_END_REASON_FORCED)
		return false
	case c.revoked:
		return true
	case r.How == command.Reclaim_HOW_ASK:
		c.asked, e.Kind = true, fsm.EventAsked
	default:
		c.revoked, e.Kind, e.TTLNanos = true, fsm.EventRevoked, x.ttl
	}
	c.by, c.reason = r.By, r.Reason
	m.tell(x, e)
	return true
}
