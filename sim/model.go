package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// model is a second, very simple implementation of the locks. It follows the log beside
// the replicas. It knows who holds each lock, who waits for it and in which order, and
// which attachment of each session is current. From the answer to a command it takes what
// became of that request. Everything else in the outcome it checks (I1, I3 to I5, I8),
// also that an entry is void if it was stored in another term than it was made in.
type model struct {
	sessions map[fsm.ID]*modelSession
	locks    map[string]*modelLock
	token    uint64   // the newest token
	changes  []change // the changes by the current entry
}

type modelSession struct {
	attachment uint64
	plain      bool
	claims     []*modelClaim
	over       map[uint64]bool // the sequences of acquires that have ended
	// The client has acknowledged the answers to all sequences up to mark, and to single ones.
	mark   uint64
	single map[uint64]bool
}

func (s *modelSession) acknowledge(c *command.Command) {
	s.mark = max(s.mark, c.AckMark)
	for _, seq := range c.AckAbove {
		s.single[seq] = true
	}
}

// heardOf reports whether the client has acknowledged the answer to an acquire.
func (s *modelSession) heardOf(x *modelClaim) bool { return x.seq <= s.mark || s.single[x.seq] }

type modelLock struct {
	// holds has more than one only if the lock is shared, or has permits.
	holds []*modelClaim
	queue []*modelClaim // in the order of arrival
	// closed: the tokens have jumped since the lock was shared, so nobody else may share it.
	closed bool
}

// modelClaim is a hold or a wait. In a session it is identified by seq. A plain one is
// identified by its request id instead, because callers do not see its sequence.
type modelClaim struct {
	session  fsm.ID
	lock     string
	seq      uint64
	request  string
	priority int32
	token    uint64 // 0 for a wait
	terms
}

// change is a change of a hold or a wait.
type change struct {
	became  standing
	session fsm.ID
	seq     uint64
	lock    string
	token   uint64 // the token of a hold, also of one that has ended; 0 for a wait
	terms   terms
	// former is the token that the hold had until now, if it was converted.
	former uint64
}

type standing int

const (
	waiting standing = iota
	held
	over
	// kept: the holder is gone, and the lock stays taken for its minimum time.
	kept
)

func newModel() *model {
	return &model{sessions: map[fsm.ID]*modelSession{}, locks: map[string]*modelLock{}}
}

// follow applies an entry to the model, and fills in e.changes. It returns what is wrong,
// or "".
func (m *model) follow(e *committed) string {
	if void := e.entry == nil || e.entry.Term != e.term; void != e.outcome.Void {
		return fmt.Sprintf("index %d, made in term %d and stored in term %d, is void: %v", e.index, e.entry.GetTerm(), e.term, e.outcome.Void)
	}
	if e.outcome.Void {
		return ""
	}
	m.changes = nil
	wrong := ""
	for i, c := range e.entry.Commands {
		if w := m.command(c, e.outcome.Results[i], e.outcome.Events[i]); w != "" {
			wrong = cmp.Or(wrong, fmt.Sprintf("index %d, %T: %s", e.index, c.Kind, w))
		}
	}
	e.changes = m.changes
	return wrong
}

// command follows one command: which sessions it opened or resumed, which holds and waits
// of its own session it ended or got, and what it did to other sessions.
func (m *model) command(c *command.Command, r *command.Result, events []fsm.Event) string {
	if wrong, refused := m.refused(c, r); refused {
		if wrong == "" && len(events) > 0 {
			return fmt.Sprintf("is answered %v, and has an effect", r.Code)
		}
		return wrong
	}
	// A plain acquire first ends a tenant's session that has its id.
	if x := claimOf(c); x != nil && x.seq == 0 && m.sessions[x.session] != nil && !m.sessions[x.session].plain {
		for ; len(events) > 0 && events[0].Kind != fsm.EventOpened; events = events[1:] {
			if wrong := m.event(c, events[0]); wrong != "" {
				return wrong
			}
		}
	}
	for _, e := range events {
		switch e.Kind {
		case fsm.EventOpened:
			m.sessions[e.Session] = &modelSession{attachment: e.Attachment, plain: e.Incarnation == 0, over: map[uint64]bool{}, single: map[uint64]bool{}}
		case fsm.EventResumed:
			if m.sessions[e.Session] == nil {
				return "resumes a session that does not exist"
			}
			m.sessions[e.Session].attachment = e.Attachment
		}
	}
	// A repeated open acknowledges nothing, nor does a caller who may not use the session.
	unheard := []command.Code{command.Code_CODE_WRONG_SECRET, command.Code_CODE_WRONG_PROCESS, command.Code_CODE_SUPERSEDED}
	heard := (c.GetOpen() == nil || len(events) > 0) && !slices.Contains(unheard, r.Code)
	if heard && len(c.Session) > 0 && m.sessions[fsm.ID(c.Session)] != nil {
		m.sessions[fsm.ID(c.Session)].acknowledge(c)
	}
	m.give(c, r)
	wrong := cmp.Or(m.take(c, r, events), m.convert(c, r), m.setMinimum(c, r))
	for _, e := range events {
		wrong = cmp.Or(wrong, m.event(c, e))
	}
	return cmp.Or(wrong, m.idle())
}

// refused reports whether the command must be refused, so that it may have no effect.
// wrong says what is wrong with its answer.
func (m *model) refused(c *command.Command, r *command.Result) (wrong string, is bool) {
	if r.Code == command.Code_CODE_INVALID || r.Code == command.Code_CODE_UNKNOWN_KIND {
		return "", true
	}
	switch c.Kind.(type) {
	case *command.Command_SetTtl, *command.Command_Acquire, *command.Command_Release, *command.Command_Cancel,
		*command.Command_End, *command.Command_Reconcile, *command.Command_ReconcilePage, *command.Command_Acknowledge, *command.Command_Leave,
		*command.Command_Take, *command.Command_LongTake, *command.Command_Convert, *command.Command_Describe, *command.Command_SetMinimum:
	default:
		return "", false
	}
	x := m.sessions[fsm.ID(c.Session)]
	want := command.Code_CODE_NO_SESSION
	if x != nil {
		want = command.Code_CODE_SUPERSEDED
	}
	switch {
	case x != nil && x.attachment == c.Attachment:
		return "", false
	case r.Code != want:
		return fmt.Sprintf("names attachment %d, and is answered %v, not %v", c.Attachment, r.Code, want), true
	}
	return "", true
}

// give ends the holds and waits that the command itself asks to end.
func (m *model) give(c *command.Command, r *command.Result) {
	ok := r.Code == command.Code_CODE_OK
	switch k := c.Kind.(type) {
	case *command.Command_Release:
		m.drop(fsm.ID(c.Session), always, func(x *modelClaim) bool {
			return ok && x.token != 0 && (x.seq == k.Release.Hold || x.seq == 0) && x.named(k.Release.Token)
		})
	case *command.Command_Cancel:
		if ok {
			m.drop(fsm.ID(c.Session), never, func(x *modelClaim) bool { return x.seq == k.Cancel.Target })
			m.sessions[fsm.ID(c.Session)].over[k.Cancel.Target] = true
		}
	case *command.Command_Reconcile, *command.Command_ReconcilePage:
		p := command.PageOf(c)
		// If the client has acknowledged the acquire, its work may have begun.
		m.drop(fsm.ID(c.Session), m.sessions[fsm.ID(c.Session)].heardOf, func(x *modelClaim) bool { return x.seq >= p.From && x.seq < p.Next && !believes(p.Named, x) })
	case *command.Command_PlainRelease:
		m.drop(fsm.PlainID(k.PlainRelease.Owner, k.PlainRelease.Lock), always, func(x *modelClaim) bool {
			return ok && x.token == k.PlainRelease.Token
		})
	case *command.Command_PlainCancel:
		m.drop(fsm.PlainID(k.PlainCancel.Owner, k.PlainCancel.Lock), never, func(x *modelClaim) bool {
			return x.token == 0 && x.request == k.PlainCancel.RequestId
		})
	case *command.Command_Elapse, *command.Command_ElapseChanged:
		if e, _ := command.ElapseOf(c); ok && e.Tenths >= 10 {
			m.elapsed(e.Lock, e.Token)
		}
	case *command.Command_Revoke:
		if ok {
			m.endKept(k.Revoke.Lock, k.Revoke.Token)
		}
	case *command.Command_Reclaim:
		if ok && k.Reclaim.How != command.Reclaim_HOW_ASK && len(k.Reclaim.Holder) == 0 {
			m.endKept(k.Reclaim.Lock, k.Reclaim.Token)
		}
	case *command.Command_JumpTokens:
		for _, l := range m.locks {
			l.closed = len(l.holds) > 0
		}
	}
}

func always(*modelClaim) bool { return true }
func never(*modelClaim) bool  { return false }

func believes(list []*command.Belief, x *modelClaim) bool {
	return slices.ContainsFunc(list, func(b *command.Belief) bool { return b.Seq == x.seq && (b.Token == 0 || x.named(b.Token)) })
}

// take follows the answer to an acquire.
func (m *model) take(c *command.Command, r *command.Result, events []fsm.Event) string {
	x := claimOf(c)
	if x == nil {
		return ""
	}
	l := m.lock(x.lock)
	if len(r.Standings) == 0 {
		if r.Code == command.Code_CODE_HELD && m.sessions[x.session] == nil && l.open(x) {
			return "is refused as held, although the lock is available"
		}
		return ""
	}
	st := r.Standings[0]
	known := m.known(x)
	switch {
	case st.State == command.Standing_STATE_GONE:
		if known != nil {
			return "is told that it is over, and it is not"
		}
		if r.Code == command.Code_CODE_HELD && !m.sessions[x.session].over[x.seq] && l.open(x) {
			return "is refused, although the lock is available"
		}
		m.sessions[x.session].over[x.seq] = true
	case known != nil:
		if known.token != st.Token {
			return fmt.Sprintf("has token %d, and is told %d", known.token, st.Token)
		}
		// An owner that asks again can add a minimum time to its hold.
		if known.seq == 0 && known.token != 0 && known.least == 0 {
			known.least = x.least
		}
	case x.seq != 0 && m.sessions[x.session].over[x.seq]:
		return fmt.Sprintf("sequence %d was over, and is %v again", x.seq, st.State)
	case st.State == command.Standing_STATE_HELD && !grantedLater(events, x.session):
		if !l.first(x) {
			return fmt.Sprintf("%s is granted before others, who wait", x.lock)
		}
		return m.hold(l, x, st.Token, st.Permit)
	case st.State == command.Standing_STATE_WAITING && l.open(x):
		return "waits for a lock that it could have"
	default:
		l.queue = append(l.queue, x)
		m.note(x, waiting)
	}
	return ""
}

// grantedLater reports whether an event grants a lock to a session. The answer to a plain
// request then shows that too.
func grantedLater(events []fsm.Event, session fsm.ID) bool {
	return slices.ContainsFunc(events, func(e fsm.Event) bool { return e.Kind == fsm.EventGranted && e.Session == session })
}

// claimOf returns what a command asks for, or nil if it does not ask for a lock.
func claimOf(c *command.Command) *modelClaim {
	a, p, t := command.AcquireOf(c), command.PlainAcquireOf(c), command.TermsOf(c)
	as := terms{mode: t.GetMode(), permits: t.GetPermits(), least: time.Duration(t.GetLeastNanos())}
	switch {
	case a != nil:
		return &modelClaim{session: fsm.ID(c.Session), seq: c.Seq, lock: a.Lock, priority: a.Priority, terms: as}
	case p != nil:
		return &modelClaim{session: fsm.PlainID(p.Owner, p.Lock), request: p.RequestId, lock: p.Lock, priority: p.Priority, terms: as}
	}
	return nil
}

// known returns the claim that already exists for an acquire, which was sent before. In a
// plain session, one hold answers all requests.
func (m *model) known(x *modelClaim) *modelClaim {
	s := m.sessions[x.session]
	for _, y := range s.claims {
		if s.plain && (y.token != 0 || y.request == x.request) || !s.plain && y.seq == x.seq {
			return y
		}
	}
	return nil
}

func (m *model) hold(l *modelLock, x *modelClaim, token uint64, permit uint32) string {
	if wrong := l.excludes(x, token, permit); wrong != "" {
		return wrong
	}
	if len(l.holds) == 0 {
		l.closed = false
	}
	x.token, x.permit, x.joins = token, permit, x.mode == command.Mode_MODE_SHARED && len(l.holds) > 0
	l.holds = append(l.holds, x)
	m.token = max(m.token, token)
	m.note(x, held)
	return ""
}

// event follows an effect of a command that is not in its answer, mostly on other sessions.
func (m *model) event(c *command.Command, e fsm.Event) string {
	switch e.Kind {
	case fsm.EventEnded:
		if m.sessions[e.Session] == nil {
			return "ends a session that does not exist"
		}
		keeps := always
		if e.Reason == command.EndReason_END_REASON_FORCED || c.GetPlainCancel() != nil {
			keeps = never
		}
		m.drop(e.Session, keeps, always)
		delete(m.sessions, e.Session)
	case fsm.EventGone:
		keeps := always
		switch e.Gone {
		case command.Gone_GONE_REVOKED, command.Gone_GONE_CANCELLED, command.Gone_GONE_UNNAMED:
			keeps = never
		}
		m.drop(e.Session, keeps, func(x *modelClaim) bool { return x.token == e.Token && (x.seq == e.Seq || x.seq == 0) })
	case fsm.EventRevoked:
		for _, x := range m.lock(e.Lock).holds {
			x.revoked = x.revoked || x.session == e.Session && x.token == e.Token
		}
	case fsm.EventGranted:
		return m.handOff(e)
	}
	return ""
}

// handOff follows the grant of a lock to a waiter. It must be the first in the queue.
func (m *model) handOff(e fsm.Event) string {
	l := m.lock(e.Lock)
	next := l.next()
	if next == nil || next.session != e.Session || next.seq != 0 && next.seq != e.Seq {
		return fmt.Sprintf("%s is granted to sequence %d of session %x, whose turn it is not", e.Lock, e.Seq, e.Session[:4])
	}
	l.queue = slices.DeleteFunc(l.queue, func(x *modelClaim) bool { return x == next })
	if m.sessions[e.Session].plain { // this hold also answers the other requests of the session
		m.drop(e.Session, never, func(x *modelClaim) bool { return x != next })
	}
	return m.hold(l, next, e.Token, e.Permit)
}

// next returns the waiter whose turn it is: the one with the highest priority, and among
// those the one that came first (I4).
func (l *modelLock) next() (first *modelClaim) {
	for _, x := range l.queue {
		if first == nil || x.priority > first.priority {
			first = x
		}
	}
	return first
}

// idle removes locks that nobody holds or waits for. If the next waiter could have a lock,
// that is an error: the command that makes room must also grant the lock.
func (m *model) idle() string {
	for _, x := range m.changes {
		l := m.locks[x.lock]
		if l == nil {
			continue
		}
		if next := l.next(); next != nil && l.fits(next) {
			return fmt.Sprintf("%s has room for the next waiter, but %d still wait", x.lock, len(l.queue))
		}
		if len(l.holds) == 0 {
			delete(m.locks, x.lock)
		}
	}
	return ""
}

func (m *model) lock(name string) *modelLock {
	if m.locks[name] == nil {
		m.locks[name] = &modelLock{}
	}
	return m.locks[name]
}

func (m *model) note(x *modelClaim, became standing) {
	s := m.sessions[x.session]
	switch became {
	case over, kept:
		s.over[x.seq] = true
	default:
		if !slices.Contains(s.claims, x) {
			s.claims = append(s.claims, x)
		}
	}
	m.changes = append(m.changes, change{became: became, session: x.session, seq: x.seq, lock: x.lock, token: x.token, terms: x.terms})
}

// drop ends those holds and waits of a session for which match returns true. If a hold has a
// minimum time, and keeps returns true, the lock stays taken. If it was revoked, it never does.
func (m *model) drop(id fsm.ID, keeps, match func(*modelClaim) bool) {
	s := m.sessions[id]
	if s == nil {
		return
	}
	var left []*modelClaim
	for _, x := range s.claims {
		if !match(x) {
			left = append(left, x)
			continue
		}
		l := m.lock(x.lock)
		l.queue = slices.DeleteFunc(l.queue, func(y *modelClaim) bool { return y == x })
		if x.token != 0 && x.least > 0 && !x.revoked && keeps(x) {
			m.note(x, kept)
			x.kept = true
			continue
		}
		l.holds = slices.DeleteFunc(l.holds, func(y *modelClaim) bool { return y == x })
		m.note(x, over)
	}
	s.claims = left
}
