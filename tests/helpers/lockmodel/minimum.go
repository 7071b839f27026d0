package lockmodel

import (
	"cmp"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func (m *Model) timed(c *claim) {
	c.ticks = 0
	if c.terms.GetLeastNanos() > 0 {
		m.tell(m.sessions[c.session], fsm.Event{Kind: fsm.EventTimed, Seq: c.seq, Token: c.token, Lock: c.lock, LeastNanos: c.terms.LeastNanos, Changes: c.changes})
	}
}

// untimed is called when a claim's minimum time, if it has one, is not waited for.
func (m *Model) untimed(c *claim) {
	if c.token != 0 && c.terms.GetLeastNanos() > 0 {
		m.events = append(m.events, fsm.Event{Kind: fsm.EventUntimed, Token: c.token, Lock: c.lock})
	}
}

func (m *Model) setMinimum(x *session, k *command.SetMinimum) *command.Result {
	c := x.claims[k.Hold]
	switch {
	case c == nil || c.token == 0:
		return code(command.Code_CODE_NOT_HELD)
	case !c.named(k.Token):
		return code(command.Code_CODE_STALE_TOKEN)
	case c.revoked:
		return code(command.Code_CODE_NOT_HELD)
	case k.LeastNanos > 0 && c.terms.GetMode() == command.Mode_MODE_SHARED:
		return code(command.Code_CODE_INVALID)
	case k.LeastNanos == 0:
		m.untimed(c)
	}
	if k.LeastNanos > 0 || c.terms.GetLeastNanos() > 0 {
		c.terms = &command.Terms{Mode: c.terms.GetMode(), Permits: c.terms.GetPermits(), LeastNanos: k.LeastNanos}
		c.passed, c.changes = 0, c.changes+1
		m.timed(c)
	}
	return okWith(m.standing(c))
}

func (m *Model) elapse(e *command.Elapse, changes uint64) *command.Result {
	for _, c := range m.holdersOf(e.Lock) {
		if c.token != e.Token || c.terms.GetLeastNanos() == 0 {
			continue
		}
		if c.changes != changes {
			return code(command.Code_CODE_STALE_TOKEN)
		}
		if e.Tenths > c.passed {
			c.ticks = 0
		}
		if c.passed = max(c.passed, e.Tenths); c.passed == 10 {
			c.terms, c.passed = &command.Terms{Mode: c.terms.Mode, Permits: c.terms.Permits}, 0
			if c.session == (fsm.ID{}) {
				m.forget(c)
				m.note(Over, c)
				m.promote(c.lock)
			}
		}
		return code(command.Code_CODE_OK)
	}
	return code(command.Code_CODE_NOT_HELD)
}

// vacate removes a claim. If it is a hold within its minimum time, keeps says whether a claim
// without a session takes its place. After a force-release none does (I9).
func (m *Model) vacate(x *session, c *claim, keeps bool) {
	m.forget(c)
	switch {
	case c.token == 0:
	case !keeps || c.revoked || c.terms.GetLeastNanos() == 0:
		m.untimed(c)
		m.note(Over, c)
	default:
		kept := &claim{
			seq: c.token, lock: c.lock, token: c.token, terms: c.terms, permit: c.permit, passed: c.passed, ticks: c.ticks, changes: c.changes,
			asked: c.asked, by: c.by, reason: c.reason, owner: cmp.Or(x.owner, x.identity), agent: x.agent,
		}
		if x.owner != "" && m.version >= 4 {
			kept.asked, kept.by, kept.reason = false, x.identity, ""
		}
		m.add(kept)
		m.note(Kept, c)
	}
}
