package fsm

import (
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm/command"
)

// State is the lock state machine. Only one goroutine at a time may use it.
type State struct {
	header
	tables
	// identities counts the sessions of each identity. No code may depend on its iteration order,
	// which differs between replicas.
	identities map[string]uint32
	revoked    int
	// timed is the number of holds with a minimum time that is not over.
	timed int
	// plains is the number of plain sessions.
	plains int
	// bytes is the size of all requests, and of the sessions that are not in dirty. See Bytes.
	bytes int64
	// tenants has the memory of each tenant that has some. See TenantBytes.
	tenants map[string]int64
	// keepers has each user for whom a lock is kept. See TopKeeper.
	keepers map[string]Keeper

	// hashing is true once startHashing has run. Until then, sum and all session and request hashes
	// are 0.
	hashing bool
	// sum is the sum of the hashes of all sessions and requests. A sum can be updated
	// incrementally, in any order.
	sum uint64
	// dirty lists the sessions that the current entry changed. Their hashes are not
	// part of sum until the entry is finished.
	dirty []*session
	// epoch is raised by each View. A session with a lower epoch may be visible in a
	// view, so it must be copied before it is changed.
	epoch  uint64
	events []Event
	// changes and waits collect those of the entry being applied.
	changes []Change
	waits   []WaitChange
}

// New returns the state before the first entry.
func New() *State {
	return &State{
		header:     header{version: command.VersionFirst},
		tables:     newTables(),
		identities: map[string]uint32{},
		tenants:    map[string]int64{},
		keepers:    map[string]Keeper{},
	}
}

// Apply applies one log entry. data is a marshalled command.Entry; index and term are its Raft
// index and term.
//
// An entry at or below Index is skipped (Outcome.Void), so Apply is idempotent. An entry that
// cannot be decoded, is too large, has an unknown format or was proposed in another term is skipped
// too, but advances Index. No input makes Apply panic.
func (s *State) Apply(index, term uint64, data []byte) Outcome {
	out := Outcome{Index: index, Void: true}
	if index <= s.index {
		return out
	}
	s.index = index
	entry := decode(data)
	if entry == nil || entry.Term != term {
		return out
	}
	out.Void = false
	out.Results = make([]*command.Result, len(entry.Commands))
	out.Events = make([][]Event, len(entry.Commands))
	s.changes = make([]Change, 0, len(entry.Commands)) // hardly any command makes more than one
	for i, c := range entry.Commands {
		s.events = nil
		out.Results[i] = s.carryOut(term, c)
		out.Events[i] = s.events
	}
	out.Changes, out.Waits = s.changes, s.waits
	s.events, s.changes, s.waits = nil, nil, nil
	s.rehash()
	return out
}

func decode(data []byte) *command.Entry {
	if len(data) > command.EntryBytesMax {
		return nil
	}
	var e command.Entry
	if proto.Unmarshal(data, &e) != nil {
		return nil
	}
	if e.Format != command.FormatEntry || len(e.Commands) > command.EntryCommandsMax {
		return nil
	}
	return &e
}

// carryOut validates and executes one command.
func (s *State) carryOut(term uint64, c *command.Command) *command.Result {
	if command.KindVersion(c) > s.version {
		return refuse(command.Code_CODE_UNKNOWN_KIND, "this command needs a higher cluster version")
	}
	if complaint := command.Valid(c); complaint != "" {
		return refuse(command.Code_CODE_INVALID, complaint)
	}
	switch k := c.Kind.(type) {
	case *command.Command_Establish:
		return s.establish(term, k.Establish)
	case *command.Command_JumpTokens:
		return s.jumpTokens(k.JumpTokens)
	case *command.Command_RaiseTokens:
		return s.raiseTokens(k.RaiseTokens)
	case *command.Command_SetVersion:
		return s.setVersion(k.SetVersion)
	case *command.Command_SetVoters:
		return s.setVoters(k.SetVoters)
	case *command.Command_Revoke:
		return s.revoke(k.Revoke)
	case *command.Command_Reclaim:
		return s.reclaim(k.Reclaim)
	case *command.Command_Elapse, *command.Command_ElapseChanged:
		return s.elapse(command.ElapseOf(c))
	case *command.Command_Tick:
		s.ticks++
		return ok()
	case *command.Command_PlainAcquire, *command.Command_PlainTake, *command.Command_LongPlainTake, *command.Command_SolePlainTake, *command.Command_PlainTry:
		return s.plainAcquire(command.PlainAcquireOf(c), extrasOf(command.TermsOf(c)), acquireIDOf(c), command.PlainMayWait(c))
	case *command.Command_PlainRenew:
		return s.plainRenew(k.PlainRenew)
	case *command.Command_PlainRelease:
		return s.plainRelease(k.PlainRelease)
	case *command.Command_PlainExit:
		return s.plainExit(k.PlainExit)
	case *command.Command_PlainCancel:
		return s.plainCancel(k.PlainCancel)
	case *command.Command_Open:
		return s.open(c, k.Open)
	case *command.Command_Resume:
		return s.resume(c, k.Resume)
	case *command.Command_Join:
		return s.join(c, k.Join)
	default:
		return s.carryOutAttached(c)
	}
}

// carryOutAttached executes a session command that is valid only with the session's current
// attachment number.
func (s *State) carryOutAttached(c *command.Command) *command.Result {
	sess := s.session(ID(c.Session))
	if refusal := refuseUnlessAttached(sess, c); refusal != nil {
		return refusal
	}
	sess = s.editable(sess)
	s.acknowledge(sess, c.AckMark, c.AckAbove)
	switch k := c.Kind.(type) {
	case *command.Command_SetTtl:
		return s.setTTL(sess, c.Seq, k.SetTtl)
	case *command.Command_SetProgram:
		return sess.setProgram(k.SetProgram.Name)
	case *command.Command_Acquire:
		return s.acquire(sess, c.Seq, k.Acquire, nil)
	case *command.Command_Take, *command.Command_LongTake:
		return s.acquire(sess, c.Seq, command.AcquireOf(c), extrasOf(command.TermsOf(c)))
	case *command.Command_SetMinimum:
		return s.setMinimum(sess, k.SetMinimum)
	case *command.Command_Convert:
		return s.convert(sess, k.Convert)
	case *command.Command_Describe:
		return s.describe(sess, k.Describe)
	case *command.Command_Release:
		return s.release(sess, c.Seq, k.Release)
	case *command.Command_Cancel:
		return s.cancel(sess, k.Cancel.GetTarget())
	case *command.Command_End:
		return s.endSession(sess, k.End.GetReason())
	case *command.Command_Reconcile, *command.Command_ReconcilePage:
		return s.reconcile(sess, command.PageOf(c))
	case *command.Command_Leave:
		return s.leave(sess, k.Leave.GetProcess())
	case *command.Command_Acknowledge:
		return ok()
	}
	return refuse(command.Code_CODE_UNKNOWN_KIND, "the state machine has no case for this kind of command")
}

// refuseUnlessAttached refuses a command unless its session exists and its attachment number is
// current. Call it before anything else, even before recording acknowledgements: a command from a
// superseded connection must not change the session (invariant I8).
func refuseUnlessAttached(sess *session, c *command.Command) *command.Result {
	if sess == nil {
		return refuse(command.Code_CODE_NO_SESSION, "no such session: open a new one")
	}
	if sess.attachment != c.Attachment {
		return refuseSuperseded()
	}
	if sess.plain == nil {
		return nil
	}
	switch c.Kind.(type) {
	case *command.Command_End:
		return nil
	case *command.Command_Release:
		if c.Seq == 0 {
			return nil
		}
	}
	return refuse(command.Code_CODE_INVALID, "session: this id belongs to a plain lock; use a plain request with its owner and lock name")
}

// Session describes one session.
func (s *State) Session(id ID) (SessionInfo, bool) {
	sess := s.session(id)
	if sess == nil {
		return SessionInfo{}, false
	}
	return sess.info(), true
}

// Sessions calls f for every session, sorted by id, until f returns false. f must not
// call Apply.
func (s *State) Sessions(f func(SessionInfo) bool) {
	s.sessions.Scan(func(sess *session) bool { return f(sess.info()) })
}

// HoldInfo describes one hold.
type HoldInfo struct {
	Session     ID
	Attachment  uint64
	Incarnation uint64
	// Seq is the sequence number of the hold's acquire. For a plain hold it is internal, and valid
	// only in a Release whose Command.Seq is 0.
	Seq      uint64
	Token    uint64
	Lock     string
	TTLNanos uint64
}

// TimedHold is a lock whose minimum hold time is still running. Its holder may have released it
// already.
type TimedHold struct {
	Lock       string
	Token      uint64
	LeastNanos uint64
	// Changes counts how often the minimum time was changed. command.NewElapse needs it.
	Changes uint64
	// The log proves this much elapsed time: Tenths/10 of the minimum hold time, plus MoreNanos.
	Tenths    uint32
	MoreNanos uint64
}

// Timed calls f for every hold whose minimum time is not over, sorted by lock, until f returns
// false. f must not call Apply. It may walk through every lock, as Revoked does.
func (s *State) Timed(f func(TimedHold) bool) {
	all, _ := s.TimedFrom("", s.locks.Len())
	for _, t := range all {
		if !f(t) {
			return
		}
	}
}

// TimedFrom returns a page of Timed: it looks at a number of locks, from the name first on. next is
// where the next page begins, or empty after the last.
func (s *State) TimedFrom(first string, locks int) (page []TimedHold, next string) {
	if s.timed == 0 {
		return nil, ""
	}
	s.locks.Ascend(lock{name: first}, func(l lock) bool {
		if locks == 0 {
			next = l.name
			return false
		}
		locks--
		for hold := range s.holds(l) {
			if ex := hold.extras(); ex.minTime > 0 {
				page = append(page, TimedHold{
					Lock: l.name, Token: hold.token, LeastNanos: ex.minTime, Changes: ex.changes, Tenths: uint32(ex.passed), MoreNanos: s.ageNanos(ex.passedAt),
				})
			}
		}
		return true
	})
	return page, next
}

// Revoked calls f for every revoked hold, sorted by lock, until f returns false. (The
// holder of a revoked hold must give it up.) f must not call Apply.
//
// Revoked may scan every lock, so call it when a leadership starts, not for each heartbeat.
func (s *State) Revoked(f func(HoldInfo) bool) {
	left := s.revoked
	if left == 0 {
		return
	}
	s.locks.Scan(func(l lock) bool {
		for hold := range s.holds(l) {
			if !hold.revoked {
				continue
			}
			left--
			sess := s.session(hold.session)
			if !f(HoldInfo{
				Session: sess.id, Attachment: sess.attachment, Incarnation: sess.incarnation,
				Seq: hold.seq, Token: hold.token, Lock: l.name, TTLNanos: sess.ttl,
			}) {
				return false
			}
		}
		return left > 0
	})
}
