package fsm

import (
	"bytes"
	"cmp"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm/command"
)

// model is a second state machine that is as simple as possible, and slow. It has one
// list of claims, which is always searched from the start. It has no bounds, no
// snapshots and no shared data. It was written from the design and not from the code,
// so that both do not have the same mistakes.
type model struct {
	term     uint64
	cluster  string
	version  uint32
	voters   uint32
	token    uint64
	attached uint64
	sessions map[ID]*modelSession
	// claims are in the order in which they are granted. Those with a token are holds.
	claims []*modelClaim
	events []Event
}

type modelSession struct {
	id          ID
	att, inc    uint64
	agent       string
	ttl         uint64
	secret      []byte
	lease       bool
	processes   []Process
	mark        uint64
	acked       map[uint64]bool
	done        map[uint64]modelDone
	identity    string
	owner, lock string // only of a plain session
	made        uint64
	ticks       uint64 // since it was last renewed
}

type modelDone struct {
	kind   string // acquire, open, resume, ttl, release
	result *command.Result
	gone   command.Gone
	lock   string
}

type modelClaim struct {
	session       ID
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

func (c *modelClaim) named(token uint64) bool {
	return token == c.token || token != 0 && token == c.former
}

func newModel() *model { return &model{version: 1, sessions: map[ID]*modelSession{}} }

func (m *model) apply(logTerm, entryTerm uint64, cs []*command.Command) (results []*command.Result, events [][]Event) {
	if logTerm != entryTerm {
		return nil, nil
	}
	for _, c := range cs {
		m.events = nil
		results = append(results, m.command(logTerm, c))
		events = append(events, m.events)
	}
	return results, events
}

func code(c command.Code) *command.Result { return &command.Result{Code: c} }

func (m *model) command(term uint64, c *command.Command) *command.Result {
	if c.Kind == nil || command.KindVersion(c) > m.version {
		return code(command.Code_CODE_UNKNOWN_KIND)
	}
	if command.Valid(c) != "" {
		return code(command.Code_CODE_INVALID)
	}
	switch k := c.Kind.(type) {
	case *command.Command_Establish:
		if m.cluster != "" && m.cluster != k.Establish.ClusterId {
			return code(command.Code_CODE_WRONG_CLUSTER)
		}
		m.cluster, m.term = k.Establish.ClusterId, term
		return code(command.Code_CODE_OK)
	case *command.Command_JumpTokens:
		m.token = max(m.token+1<<40, k.JumpTokens.UnixSeconds*(1<<21))
		m.attached = max(m.attached+1<<40, k.JumpTokens.UnixSeconds*(1<<21))
		for _, x := range m.sessions {
			x.ticks = 0
		}
		return code(command.Code_CODE_OK)
	case *command.Command_Tick:
		for _, x := range m.sessions {
			if x.owner != "" {
				x.ticks++
			}
		}
		for _, c := range m.claims {
			c.ticks++
		}
		return code(command.Code_CODE_OK)
	case *command.Command_SetVersion:
		m.version = max(m.version, k.SetVersion.Version)
		return code(command.Code_CODE_OK)
	case *command.Command_SetVoters:
		m.voters = k.SetVoters.Voters
		return code(command.Code_CODE_OK)
	case *command.Command_Revoke:
		how := command.Reclaim_HOW_REVOKE
		if k.Revoke.Now {
			how = command.Reclaim_HOW_NOW
		}
		return m.reclaim(&command.Reclaim{Lock: k.Revoke.Lock, Token: k.Revoke.Token, How: how})
	case *command.Command_Reclaim:
		return m.reclaim(k.Reclaim)
	case *command.Command_Elapse:
		return m.elapse(k.Elapse, 0)
	case *command.Command_ElapseChanged:
		return m.elapse(k.ElapseChanged.Elapse, k.ElapseChanged.Changes)
	case *command.Command_PlainTake, *command.Command_LongPlainTake, *command.Command_PlainAcquire, *command.Command_PlainCancel, *command.Command_PlainRenew, *command.Command_PlainRelease:
		return m.plain(c)
	}
	x := m.sessions[ID(c.Session)]
	switch k := c.Kind.(type) {
	case *command.Command_Open:
		return m.open(x, c, k.Open)
	case *command.Command_Resume, *command.Command_Join:
		var secret []byte
		if r := c.GetResume(); r != nil {
			secret = r.SecretHash
		} else {
			secret = c.GetJoin().SecretHash
		}
		if x == nil || x.owner != "" {
			return code(command.Code_CODE_NO_SESSION)
		}
		if !bytes.Equal(secret, x.secret) {
			return code(command.Code_CODE_WRONG_SECRET)
		}
		if c.GetJoin() != nil && c.Attachment != 0 && c.Attachment != x.att {
			return code(command.Code_CODE_SUPERSEDED)
		}
		if p := c.GetResume().GetProcess(); p != nil && (len(x.processes) == 0 || !x.processes[0].Opener || !surely(x.processes[0], processOf(p))) {
			return code(command.Code_CODE_WRONG_PROCESS)
		}
	default:
		if x == nil {
			return code(command.Code_CODE_NO_SESSION)
		}
		if x.att != c.Attachment {
			return code(command.Code_CODE_SUPERSEDED)
		}
		if x.owner != "" {
			_, end := c.Kind.(*command.Command_End)
			_, release := c.Kind.(*command.Command_Release)
			if !end && (!release || c.Seq != 0) {
				return code(command.Code_CODE_INVALID)
			}
		}
	}
	if x.owner == "" {
		m.ack(x, c)
	}
	r := m.again(x, c)
	if r == nil {
		var kind string
		r, kind = m.effect(x, c)
		if kind != "" && c.Seq > x.mark {
			x.done[c.Seq] = modelDone{kind: kind, result: proto.CloneOf(r)}
		}
	}
	if c.GetResume() != nil && r.Code == command.Code_CODE_OK {
		for _, p := range x.processes {
			r.Processes = append(r.Processes, p.Command())
		}
	}
	return r
}

func (m *model) open(x *modelSession, c *command.Command, o *command.Open) *command.Result {
	if x != nil {
		switch d := x.done[c.Seq]; {
		case x.owner != "":
			return code(command.Code_CODE_EXISTS)
		case !bytes.Equal(x.secret, o.SecretHash):
			return code(command.Code_CODE_WRONG_SECRET)
		case d.kind == "open" && !x.acked[c.Seq]:
			return x.once(d)
		}
		return code(command.Code_CODE_EXISTS)
	}
	m.attached++
	x = &modelSession{
		id: ID(c.Session), att: m.attached, inc: o.Agent.Incarnation, agent: o.Agent.Name, identity: o.Identity, ttl: o.TtlNanos,
		secret: o.SecretHash, lease: o.LeaseOnExit, acked: map[uint64]bool{}, done: map[uint64]modelDone{},
	}
	if o.Process != nil {
		x.processes = []Process{processOf(o.Process)}
		x.processes[0].Opener = true
	}
	m.sessions[x.id] = x
	m.ack(x, c)
	m.tell(x, Event{Kind: EventOpened, TTLNanos: x.ttl})
	r := &command.Result{Code: command.Code_CODE_OK, Attachment: x.att, Incarnation: x.inc, TtlNanos: x.ttl}
	if c.Seq > x.mark && !x.acked[c.Seq] {
		x.done[c.Seq] = modelDone{kind: "open", result: r}
	}
	return r
}

func (m *model) ack(x *modelSession, c *command.Command) {
	x.mark = max(x.mark, c.AckMark)
	for _, s := range c.AckAbove {
		if s > x.mark {
			x.acked[s] = true
		}
	}
	for s := range x.acked {
		if s <= x.mark {
			delete(x.acked, s)
		}
	}
	for s := range x.done {
		if s <= x.mark || x.acked[s] {
			delete(x.done, s)
		}
	}
}

func kindName(c *command.Command) string {
	switch c.Kind.(type) {
	case *command.Command_Acquire, *command.Command_Take, *command.Command_LongTake:
		return "acquire"
	case *command.Command_Resume:
		return "resume"
	case *command.Command_SetTtl:
		return "ttl"
	case *command.Command_Release:
		return "release"
	}
	return ""
}

// once returns the answer that the request got the first time, but with the TTL that is
// in force now.
func (x *modelSession) once(d modelDone) *command.Result {
	r := proto.CloneOf(d.result)
	if r.TtlNanos != 0 {
		r.TtlNanos = x.ttl
	}
	return r
}

// again answers a request whose sequence is not new (I5). It returns nil if the
// sequence is new.
func (m *model) again(x *modelSession, c *command.Command) *command.Result {
	if c.Seq == 0 {
		return nil
	}
	claim := m.find(x.id, c.Seq)
	if claim != nil && kindName(c) == "acquire" {
		return okWith(m.standing(claim))
	}
	if c.Seq <= x.mark || x.acked[c.Seq] {
		return code(command.Code_CODE_STALE_SEQUENCE)
	}
	d, used := x.done[c.Seq]
	switch {
	case claim != nil, used && d.kind != kindName(c):
		return code(command.Code_CODE_USED_UP)
	case used && d.kind == "acquire":
		r := okWith(m.seqStanding(x, c.Seq))
		if d.gone == command.Gone_GONE_REFUSED {
			r.Code, r.Holder = command.Code_CODE_HELD, m.holder(d.lock)
		}
		return r
	case used:
		return x.once(d)
	}
	return nil
}

func okWith(st *command.Standing) *command.Result {
	return &command.Result{Code: command.Code_CODE_OK, Standings: []*command.Standing{st}}
}

func (m *model) effect(x *modelSession, c *command.Command) (r *command.Result, kind string) {
	switch k := c.Kind.(type) {
	case *command.Command_Resume:
		e := Event{Kind: EventResumed, WasAttachment: x.att, WasIncarnation: x.inc, TTLNanos: x.ttl}
		m.attached++
		x.att, x.inc, x.agent = m.attached, k.Resume.Agent.Incarnation, k.Resume.Agent.Name
		m.tell(x, e)
		return &command.Result{Code: command.Code_CODE_OK, Attachment: x.att, Incarnation: x.inc, TtlNanos: x.ttl}, "resume"
	case *command.Command_SetTtl:
		x.ttl = k.SetTtl.TtlNanos
		m.tell(x, Event{Kind: EventTTL, TTLNanos: x.ttl})
		return &command.Result{Code: command.Code_CODE_OK, TtlNanos: x.ttl}, "ttl"
	case *command.Command_Join:
		m.join(x, processOf(k.Join.Process))
		return &command.Result{Code: command.Code_CODE_OK, Attachment: x.att, Incarnation: x.inc, TtlNanos: x.ttl}, ""
	case *command.Command_Leave:
		at := slices.IndexFunc(x.processes, func(p Process) bool { return p.ID == k.Leave.Process })
		if at < 0 {
			return code(command.Code_CODE_NO_PROCESS), ""
		}
		x.processes = slices.Delete(slices.Clone(x.processes), at, at+1)
		if len(x.processes) == 0 && !x.lease {
			m.end(x, command.EndReason_END_REASON_EXITED)
		}
	case *command.Command_End:
		m.end(x, k.End.Reason)
	case *command.Command_Acquire:
		return m.acquire(x, c.Seq, k.Acquire, nil), ""
	case *command.Command_Take:
		return m.acquire(x, c.Seq, k.Take.Acquire, k.Take.Terms), ""
	case *command.Command_LongTake:
		return m.acquire(x, c.Seq, k.LongTake.Acquire, k.LongTake.Terms), ""
	case *command.Command_SetMinimum:
		return m.setMinimum(x, k.SetMinimum), ""
	case *command.Command_Convert:
		return m.convert(x, k.Convert), ""
	case *command.Command_Describe:
		return m.describe(x, k.Describe), ""
	case *command.Command_Release:
		return m.release(x, c.Seq, k.Release), kindIf(c.Seq != 0, "release")
	case *command.Command_Cancel:
		return m.cancel(x, k.Cancel.Target), ""
	case *command.Command_Reconcile:
		return m.reconcile(x, 0, k.Reconcile.Next, k.Reconcile.Named), ""
	case *command.Command_ReconcilePage:
		return m.reconcile(x, k.ReconcilePage.From, k.ReconcilePage.Next, k.ReconcilePage.Named), ""
	}
	return code(command.Code_CODE_OK), ""
}

func kindIf(yes bool, kind string) string {
	if yes {
		return kind
	}
	return ""
}

func (m *model) join(x *modelSession, p Process) {
	for _, q := range x.processes {
		if q.ID == p.ID {
			return
		}
	}
	for i, q := range x.processes {
		if surely(q, p) {
			x.processes[i].ID = p.ID
			return
		}
	}
	x.processes = append(x.processes, p)
}

// surely reports whether q and p are certainly the same process.
func surely(q, p Process) bool {
	return q.PID == p.PID && q.PID != 0 && q.StartTicks == p.StartTicks && q.StartTicks != 0 && q.BootID == p.BootID && q.BootID != "" &&
		q.PIDNamespace == p.PIDNamespace && q.InitialNamespace == p.InitialNamespace
}

func (m *model) tell(x *modelSession, e Event) {
	e.Session = x.id
	if c := m.find(x.id, e.Seq); c != nil && e.Token != 0 {
		e.Mode, e.Permit = c.terms.GetMode(), c.permit
	}
	if e.Kind != EventTTL && e.Kind != EventRenewed || x.owner == "" {
		e.Attachment, e.Incarnation = x.att, x.inc
	}
	m.events = append(m.events, e)
}

func (m *model) find(id ID, seq uint64) *modelClaim {
	for _, c := range m.claims {
		if c.session == id && c.seq == seq {
			return c
		}
	}
	return nil
}

// holdersOf returns all holds of a lock, sorted by permit and session.
func (m *model) holdersOf(lock string) (holds []*modelClaim) {
	for _, c := range m.claims {
		if c.lock == lock && c.token != 0 {
			holds = append(holds, c)
		}
	}
	slices.SortFunc(holds, func(a, b *modelClaim) int {
		return cmp.Or(cmp.Compare(a.permit, b.permit), bytes.Compare(a.session[:], b.session[:]), cmp.Compare(a.seq, b.seq))
	})
	return holds
}

func (m *model) holderClaim(lock string) *modelClaim {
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

// room reports whether a claim could hold its lock now, with which permit, and with whose
// token.
func (m *model) room(c *modelClaim) (token uint64, permit uint32, ok bool) {
	holds, mode := m.holdersOf(c.lock), c.terms.GetMode()
	if len(holds) == 0 {
		return 0, 0, true
	}
	if mode == command.Mode_MODE_EXCLUSIVE || holds[0].terms.GetMode() != mode {
		return 0, 0, false
	}
	if mode == command.Mode_MODE_SHARED {
		some := slices.ContainsFunc(holds, func(h *modelClaim) bool { return !h.revoked })
		return holds[0].token, 0, some && m.token < holds[0].token+1<<40
	}
	for slices.ContainsFunc(holds, func(h *modelClaim) bool { return h.permit == permit }) {
		permit++
	}
	return 0, permit, permit < c.terms.Permits
}

// hold makes a claim a hold, if it has room.
func (m *model) hold(c *modelClaim) bool {
	token, permit, ok := m.room(c)
	if !ok {
		return false
	}
	if token == 0 {
		m.token++
		token = m.token
	}
	c.token, c.permit = token, permit
	return true
}

// modelAge is the time that so many ticks prove: the first two do not count.
func modelAge(ticks uint64) uint64 { return (max(ticks, 2) - 2) * command.TickNanos }

func (m *model) timed(c *modelClaim) {
	c.ticks = 0
	if c.terms.GetLeastNanos() > 0 {
		m.tell(m.sessions[c.session], Event{Kind: EventTimed, Seq: c.seq, Token: c.token, Lock: c.lock, LeastNanos: c.terms.LeastNanos, Changes: c.changes})
	}
}

// untimed is called when a claim's minimum time, if it has one, is not waited for.
func (m *model) untimed(c *modelClaim) {
	if c.token != 0 && c.terms.GetLeastNanos() > 0 {
		m.events = append(m.events, Event{Kind: EventUntimed, Token: c.token, Lock: c.lock})
	}
}

func (m *model) queueOf(lock string) (waits []*modelClaim) {
	for _, c := range m.claims {
		if c.lock == lock && c.token == 0 {
			waits = append(waits, c)
		}
	}
	return waits
}

func (m *model) holder(lock string) *command.Holder {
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

func (m *model) standing(c *modelClaim) *command.Standing {
	if c.token != 0 {
		return &command.Standing{
			Seq: c.seq, State: command.Standing_STATE_HELD, Lock: c.lock, Token: c.token, Revoked: c.revoked,
			Mode: c.terms.GetMode(), Permit: c.permit, Asked: c.asked, By: c.by, Reason: c.reason,
		}
	}
	at := slices.Index(m.queueOf(c.lock), c)
	return &command.Standing{Seq: c.seq, State: command.Standing_STATE_WAITING, Lock: c.lock, Position: uint64(at + 1)}
}

func (m *model) seqStanding(x *modelSession, seq uint64) *command.Standing {
	if c := m.find(x.id, seq); c != nil {
		return m.standing(c)
	}
	d, used := x.done[seq]
	if used || seq <= x.mark || x.acked[seq] {
		return &command.Standing{Seq: seq, State: command.Standing_STATE_GONE, Gone: d.gone, Lock: d.lock}
	}
	return &command.Standing{Seq: seq, State: command.Standing_STATE_UNSEEN}
}

// claim adds a claim behind all those that have the same or a higher priority.
func (m *model) claim(c *modelClaim) {
	if m.first(c) && m.hold(c) {
		defer m.timed(c)
	}
	m.claims = append(m.claims, c)
	sort.SliceStable(m.claims, func(i, j int) bool { return m.claims[i].priority > m.claims[j].priority })
}

// first reports whether no wait comes before a new claim.
func (m *model) first(c *modelClaim) bool {
	q := m.queueOf(c.lock)
	return len(q) == 0 || q[0].priority < c.priority
}

func (m *model) acquire(x *modelSession, seq uint64, a *command.Acquire, terms *command.Terms) *command.Result {
	c := &modelClaim{session: x.id, seq: seq, lock: a.Lock, priority: a.Priority, terms: terms}
	if _, _, room := m.room(c); a.Try && (!room || !m.first(c)) {
		x.done[seq] = modelDone{kind: "acquire", gone: command.Gone_GONE_REFUSED, lock: a.Lock}
		r := okWith(m.seqStanding(x, seq))
		r.Code, r.Holder = command.Code_CODE_HELD, m.holder(a.Lock)
		return r
	}
	m.claim(c)
	return okWith(m.standing(c))
}

func (m *model) convert(x *modelSession, k *command.Convert) *command.Result {
	c := m.find(x.id, k.Hold)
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
	m.token++
	c.former, c.token, c.terms = c.token, m.token, &command.Terms{Mode: k.Mode}
	m.promote(c.lock)
	return okWith(m.standing(c))
}

func (m *model) describe(x *modelSession, d *command.Describe) *command.Result {
	switch c := m.find(x.id, d.Hold); {
	case c == nil || c.token == 0:
		return code(command.Code_CODE_NOT_HELD)
	case !c.named(d.Token):
		return code(command.Code_CODE_STALE_TOKEN)
	default:
		return okWith(m.standing(c))
	}
}

func (m *model) setMinimum(x *modelSession, k *command.SetMinimum) *command.Result {
	c := m.find(x.id, k.Hold)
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

func (m *model) elapse(e *command.Elapse, changes uint64) *command.Result {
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
			if c.session == (ID{}) {
				m.claims = slices.DeleteFunc(m.claims, func(o *modelClaim) bool { return o == c })
				m.promote(c.lock)
			}
		}
		return code(command.Code_CODE_OK)
	}
	return code(command.Code_CODE_NOT_HELD)
}

// keep puts a claim without a session in the place of a hold that ends before its minimum
// time is over.
func (m *model) keep(c *modelClaim, x *modelSession) {
	if c.revoked {
		m.untimed(c)
	} else if c.token != 0 && c.terms.GetLeastNanos() > 0 {
		m.claims = append(m.claims, &modelClaim{
			seq: c.token, lock: c.lock, token: c.token, terms: c.terms, permit: c.permit, passed: c.passed, ticks: c.ticks, changes: c.changes,
			asked: c.asked, by: c.by, reason: c.reason, owner: cmp.Or(x.owner, x.identity), agent: x.agent,
		})
		if kept := m.claims[len(m.claims)-1]; x.owner != "" && m.version >= 4 {
			kept.asked, kept.by, kept.reason = false, x.identity, ""
		}
	}
}

// drop removes a claim and remembers the reason. If it was the last one of a plain
// session, the session ends.
func (m *model) drop(c *modelClaim, why command.Gone, reason command.EndReason) {
	m.remove(c, why, reason)
	m.promote(c.lock)
}

// remove does what drop does, but the lock is not passed on.
func (m *model) remove(c *modelClaim, why command.Gone, reason command.EndReason) {
	m.claims = slices.DeleteFunc(m.claims, func(o *modelClaim) bool { return o == c })
	x := m.sessions[c.session]
	known := c.seq <= x.mark || x.acked[c.seq]
	if why == command.Gone_GONE_RELEASED || why == command.Gone_GONE_LOST || why == command.Gone_GONE_UNNAMED && known {
		m.keep(c, x)
	} else {
		m.untimed(c)
	}
	if x.owner == "" {
		if c.seq > x.mark && !x.acked[c.seq] {
			x.done[c.seq] = modelDone{kind: "acquire", gone: why, lock: c.lock}
		}
	} else if !slices.ContainsFunc(m.claims, func(o *modelClaim) bool { return o.session == x.id }) {
		delete(m.sessions, x.id)
		m.tell(x, Event{Kind: EventEnded, Reason: reason})
	}
}

// promote grants the lock to the first waiters, as long as there is room for the first.
func (m *model) promote(lock string) {
	for {
		q := m.queueOf(lock)
		if len(q) == 0 || !m.hold(q[0]) {
			return
		}
		c := q[0]
		x := m.sessions[c.session]
		if x.owner != "" {
			m.claims = slices.DeleteFunc(m.claims, func(o *modelClaim) bool {
				if o == c || o.session != x.id {
					return false
				}
				c.requests = append(c.requests, o.requests...)
				return true
			})
		}
		m.tell(x, Event{Kind: EventGranted, Seq: c.seq, Token: c.token, Lock: lock})
		m.timed(c)
	}
}

func (m *model) end(x *modelSession, reason command.EndReason) {
	var ended []*modelClaim
	m.claims = slices.DeleteFunc(m.claims, func(c *modelClaim) bool {
		if c.session == x.id {
			ended = append(ended, c)
		}
		return c.session == x.id
	})
	slices.SortFunc(ended, bySeq)
	for _, c := range ended {
		if reason == command.EndReason_END_REASON_FORCED {
			m.untimed(c)
		} else {
			m.keep(c, x)
		}
	}
	delete(m.sessions, x.id)
	m.tell(x, Event{Kind: EventEnded, Reason: reason})
	m.promoteAll(ended)
}

func bySeq(a, b *modelClaim) int { return cmp.Compare(a.seq, b.seq) }

// promoteAll passes on the locks of claims that have ended: first those of the holds.
func (m *model) promoteAll(ended []*modelClaim) {
	sort.Slice(ended, func(i, j int) bool {
		if a, b := ended[i].token != 0, ended[j].token != 0; a != b {
			return a
		}
		return ended[i].seq < ended[j].seq
	})
	for _, c := range ended {
		m.promote(c.lock)
	}
}

func (m *model) release(x *modelSession, seq uint64, r *command.Release) *command.Result {
	c := m.find(x.id, r.Hold)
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
		m.tell(x, Event{Kind: EventGone, Seq: c.seq, Token: c.token, Lock: c.lock, Gone: why})
	}
	m.drop(c, why, reason)
	return code(command.Code_CODE_OK)
}

func (m *model) cancel(x *modelSession, target uint64) *command.Result {
	d, used := x.done[target]
	if used && d.kind != "acquire" {
		return code(command.Code_CODE_USED_UP)
	}
	if c := m.find(x.id, target); c != nil {
		m.drop(c, command.Gone_GONE_CANCELLED, command.EndReason_END_REASON_CLOSED)
	} else if !used && target > x.mark && !x.acked[target] {
		x.done[target] = modelDone{kind: "acquire", gone: command.Gone_GONE_CANCELLED}
	}
	return okWith(m.seqStanding(x, target))
}

func (m *model) reconcile(x *modelSession, from, next uint64, list []*command.Belief) *command.Result {
	named := map[uint64]uint64{}
	isNamed := map[uint64]bool{}
	for _, b := range list {
		named[b.Seq], isNamed[b.Seq] = b.Token, true
	}
	var unnamed []*modelClaim
	for _, c := range m.claims {
		if c.session == x.id && c.seq >= from && c.seq < next && (!isNamed[c.seq] || named[c.seq] != 0 && !c.named(named[c.seq])) {
			unnamed = append(unnamed, c)
		}
	}
	slices.SortFunc(unnamed, bySeq)
	for _, c := range unnamed {
		m.remove(c, command.Gone_GONE_UNNAMED, 0)
	}
	m.promoteAll(unnamed)
	out := code(command.Code_CODE_OK)
	for _, b := range list {
		if d, used := x.done[b.Seq]; used && d.kind != "acquire" {
			out.Answered = append(out.Answered, &command.Answered{Seq: b.Seq, Result: x.once(d)})
			continue
		}
		st := m.seqStanding(x, b.Seq)
		if st.State == command.Standing_STATE_UNSEEN && b.Token != 0 {
			st.State = command.Standing_STATE_GONE
		}
		out.Standings = append(out.Standings, st)
	}
	return out
}

func (m *model) reclaim(r *command.Reclaim) *command.Result {
	holds := m.holdersOf(r.Lock)
	if len(holds) == 0 {
		return code(command.Code_CODE_NOT_FOUND)
	}
	holds = slices.DeleteFunc(holds, func(c *modelClaim) bool {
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
func (m *model) reclaimOne(c *modelClaim, r *command.Reclaim) bool {
	x := m.sessions[c.session]
	e := Event{Seq: c.seq, Token: c.token, Lock: c.lock, By: r.By, Text: r.Reason}
	switch {
	case x == nil && r.How == command.Reclaim_HOW_ASK:
		return false
	case x == nil:
		m.untimed(c)
		m.claims = slices.DeleteFunc(m.claims, func(o *modelClaim) bool { return o == c })
		return false
	case r.How == command.Reclaim_HOW_NOW:
		m.tell(x, Event{Kind: EventGone, Seq: c.seq, Token: c.token, Lock: c.lock, Gone: command.Gone_GONE_REVOKED})
		m.remove(c, command.Gone_GONE_REVOKED, command.EndReason_END_REASON_FORCED)
		return false
	case c.revoked:
		return true
	case r.How == command.Reclaim_HOW_ASK:
		c.asked, e.Kind = true, EventAsked
	default:
		c.revoked, e.Kind, e.TTLNanos = true, EventRevoked, x.ttl
	}
	c.by, c.reason = r.By, r.Reason
	m.tell(x, e)
	return true
}

func (m *model) plain(c *command.Command) *command.Result {
	switch k := c.Kind.(type) {
	case *command.Command_PlainAcquire:
		return m.plainAcquire(k.PlainAcquire, nil)
	case *command.Command_PlainTake:
		return m.plainAcquire(k.PlainTake.Acquire, k.PlainTake.Terms)
	case *command.Command_LongPlainTake:
		return m.plainAcquire(k.LongPlainTake.Acquire, k.LongPlainTake.Terms)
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
	p := c.GetPlainRelease()
	h, r := m.plainHeld(p.Owner, p.Lock, p.Token)
	if r != nil {
		return r
	}
	ok := code(command.Code_CODE_OK)
	ok.TtlNanos = m.sessions[h.session].ttl
	m.drop(h, command.Gone_GONE_RELEASED, command.EndReason_END_REASON_CLOSED)
	return ok
}

func (m *model) plainHeld(owner, lock string, token uint64) (*modelClaim, *command.Result) {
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
func (m *model) plainRenewed(c *modelClaim, ttl uint64) *command.Result {
	x := m.sessions[c.session]
	if !c.revoked {
		x.ttl, x.ticks = max(x.ttl, ttl), 0
		m.tell(x, Event{Kind: EventRenewed, TTLNanos: x.ttl})
	}
	return m.plainStanding(c)
}

func (m *model) plainStanding(c *modelClaim) *command.Result {
	r := okWith(m.standing(c))
	r.Standings[0].Seq = 0
	r.TtlNanos = m.sessions[c.session].ttl
	return r
}

func (m *model) plainAcquire(p *command.PlainAcquire, terms *command.Terms) *command.Result {
	id := PlainID(p.Owner, p.Lock)
	x := m.sessions[id]
	if x != nil && x.owner == "" {
		return code(command.Code_CODE_EXISTS)
	}
	var h, waits *modelClaim
	for _, c := range m.claims {
		switch {
		case c.session != id:
			continue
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
	c := &modelClaim{session: id, lock: p.Lock, priority: p.Priority, uncancellable: p.RequestId == "", terms: terms}
	_, _, room := m.room(c)
	if now := room && m.first(c) && waits == nil; !now && p.RequestId == "" {
		return &command.Result{Code: command.Code_CODE_HELD, Holder: m.holder(p.Lock)}
	}
	for _, c := range m.claims {
		if c.session == id && c.requests[0] == p.RequestId {
			return m.plainRenewed(c, p.TtlNanos)
		}
	}
	if x == nil {
		x = &modelSession{id: id, owner: p.Owner, lock: p.Lock, identity: p.Identity, ttl: p.TtlNanos}
		m.sessions[id] = x
		m.tell(x, Event{Kind: EventOpened, TTLNanos: x.ttl})
	} else {
		x.ttl, x.ticks = max(x.ttl, p.TtlNanos), 0
		m.tell(x, Event{Kind: EventRenewed, TTLNanos: x.ttl})
	}
	x.made++
	c.seq = x.made
	if p.RequestId != "" {
		c.requests = []string{p.RequestId}
	}
	if waits == nil {
		m.claim(c)
		return m.plainStanding(c)
	}
	// The session waits already, and gets the lock for all its requests together.
	m.claims = append(m.claims, c)
	sort.SliceStable(m.claims, func(i, j int) bool { return m.claims[i].priority > m.claims[j].priority })
	m.promote(c.lock)
	return m.plainStanding(c)
}

func (m *model) plainCancel(p *command.PlainCancel) *command.Result {
	id := PlainID(p.Owner, p.Lock)
	for _, c := range m.claims {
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
