package lockmodel

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

type session struct {
	id          fsm.ID
	att, inc    uint64
	agent       string
	ttl         uint64
	secret      []byte
	lease       bool
	processes   []fsm.Process
	mark        uint64
	acked       map[uint64]bool
	done        map[uint64]done
	claims      map[uint64]*claim // by sequence
	identity    string
	program     string
	owner, lock string // only of a plain session
	acquire     string // the id of its acquire, if it has one
	made        uint64
	ticks       uint64 // since it was last renewed
}

// sorted returns the session's claims by their sequences.
func (x *session) sorted() []*claim {
	return slices.SortedFunc(maps.Values(x.claims), func(a, b *claim) int { return cmp.Compare(a.seq, b.seq) })
}

// inSession applies a command that names a session.
func (m *Model) inSession(c *command.Command) *command.Result {
	x := m.sessions[fsm.ID(c.Session)]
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
			x.done[c.Seq] = done{kind: kind, result: proto.CloneOf(r)}
		}
	}
	if c.GetResume() != nil && r.Code == command.Code_CODE_OK {
		for _, p := range x.processes {
			r.Processes = append(r.Processes, p.Command())
		}
	}
	return r
}

func (m *Model) open(x *session, c *command.Command, o *command.Open) *command.Result {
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
	x = &session{
		id: fsm.ID(c.Session), att: m.attached, inc: o.Agent.Incarnation, agent: o.Agent.Name, identity: o.Identity, ttl: o.TtlNanos,
		secret: o.SecretHash, lease: o.LeaseOnExit, acked: map[uint64]bool{}, done: map[uint64]done{}, claims: map[uint64]*claim{},
	}
	if o.Process != nil {
		x.processes = []fsm.Process{processOf(o.Process)}
		x.processes[0].Opener = true
	}
	m.sessions[x.id] = x
	m.ack(x, c)
	m.tell(x, fsm.Event{Kind: fsm.EventOpened, TTLNanos: x.ttl})
	r := &command.Result{Code: command.Code_CODE_OK, Attachment: x.att, Incarnation: x.inc, TtlNanos: x.ttl}
	if c.Seq > x.mark && !x.acked[c.Seq] {
		x.done[c.Seq] = done{kind: "open", result: r}
	}
	return r
}

func (m *Model) effect(x *session, c *command.Command) (r *command.Result, kind string) {
	switch k := c.Kind.(type) {
	case *command.Command_Resume:
		e := fsm.Event{Kind: fsm.EventResumed, WasAttachment: x.att, WasIncarnation: x.inc, TTLNanos: x.ttl}
		m.attached++
		x.att, x.inc, x.agent = m.attached, k.Resume.Agent.Incarnation, k.Resume.Agent.Name
		m.tell(x, e)
		return &command.Result{Code: command.Code_CODE_OK, Attachment: x.att, Incarnation: x.inc, TtlNanos: x.ttl}, "resume"
	case *command.Command_SetTtl:
		x.ttl = k.SetTtl.TtlNanos
		m.tell(x, fsm.Event{Kind: fsm.EventTTL, TTLNanos: x.ttl})
		return &command.Result{Code: command.Code_CODE_OK, TtlNanos: x.ttl}, "ttl"
	case *command.Command_SetProgram:
		if x.program == "" {
			x.program = k.SetProgram.Name
		}
	case *command.Command_Join:
		m.join(x, processOf(k.Join.Process))
		return &command.Result{Code: command.Code_CODE_OK, Attachment: x.att, Incarnation: x.inc, TtlNanos: x.ttl}, ""
	case *command.Command_Leave:
		at := slices.IndexFunc(x.processes, func(p fsm.Process) bool { return p.ID == k.Leave.Process })
		if at < 0 {
			return code(command.Code_CODE_NO_PROCESS), ""
		}
		if len(x.processes) == 1 && !x.lease {
			return m.end(x, command.EndReason_END_REASON_EXITED), ""
		}
		x.processes = slices.Delete(x.processes, at, at+1)
	case *command.Command_End:
		return m.end(x, k.End.Reason), ""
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

func (m *Model) join(x *session, p fsm.Process) {
	for _, q := range x.processes {
		if q.ID == p.ID {
			return
		}
	}
	for i, q := range x.processes {
		if surely(q, p) {
			p.Opener = q.Opener
			x.processes[i] = p
			return
		}
	}
	x.processes = append(x.processes, p)
}

func processOf(p *command.Process) fsm.Process {
	return fsm.Process{
		ID: p.Id, PID: p.Pid, StartTicks: p.StartTicks, BootID: p.BootId, PidfdInode: p.PidfdInode,
		PIDNamespace: p.PidNamespace, InitialNamespace: p.InitialNamespace,
	}
}

// surely reports whether q and p are certainly the same process (decision 0008).
func surely(q, p fsm.Process) bool {
	same := q.PID == p.PID && q.PID != 0 && q.StartTicks == p.StartTicks && q.StartTicks != 0 && q.PIDNamespace == p.PIDNamespace
	if q.PidfdInode != 0 && p.PidfdInode != 0 {
		same = q.PidfdInode == p.PidfdInode
	}
	return same && q.BootID == p.BootID && q.BootID != ""
}

// end ends a session. If that has too many claims for one command, it only removes some (I3).
func (m *Model) end(x *session, reason command.EndReason) *command.Result {
	ended, forced := x.sorted(), reason == command.EndReason_END_REASON_FORCED
	if len(ended) > command.EndedMax {
		why := command.Gone_GONE_RELEASED
		if forced {
			why = command.Gone_GONE_REVOKED
		}
		return m.removeAll(x, ended, why)
	}
	for _, c := range ended {
		m.vacate(x, c, !forced)
	}
	delete(m.sessions, x.id)
	m.tell(x, fsm.Event{Kind: fsm.EventEnded, Reason: reason})
	m.promoteAll(ended)
	return code(command.Code_CODE_OK)
}

// removeAll removes as many of the claims as one command may, the waits first. It returns a refusal if some are left.
// The session's agent is told of each hold, unless it has left that out of a reconcile.
func (m *Model) removeAll(x *session, all []*claim, why command.Gone) (refusal *command.Result) {
	if len(all) > command.EndedMax {
		slices.SortStableFunc(all, func(a, b *claim) int { return -holdsFirst(a, b) })
		all, refusal = all[:command.EndedMax], &command.Result{Code: command.Code_CODE_LIMIT, Limit: command.Limit_LIMIT_ENDED}
	}
	for _, c := range all {
		if c.token != 0 && why != command.Gone_GONE_UNNAMED {
			m.tell(x, fsm.Event{Kind: fsm.EventGone, Seq: c.seq, Token: c.token, Lock: c.lock, Gone: why})
		}
		m.remove(c, why, 0)
	}
	m.promoteAll(all)
	return refusal
}
