package fakeagent

import (
	"bytes"
	"cmp"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Session is one session, and how the agent treats its client.
type Session struct {
	*Agent

	Away        bool // Dial fails
	Silent      bool // sends no leases
	Deaf        bool // answers only heartbeats, Open and Resume
	Shy         bool // does not answer Open, Resume and Join
	Cuts        []Cut
	NextAnswer  map[string]*api.Answer // replaces the next answer to an "acquire", "release" or "ttl"
	JoinAnswers []api.Reason           // the answers to the next joins; after them always OK
	Attach      func(*api.Attached)    // changes the next Attached
	OnRequest   func(*api.SessionRequest)

	Stream                   *Stream   // the latest
	Streams                  []*Stream // all that Dial has returned
	Dials, Received, Replies int
	Log                      []*api.SessionRequest

	ID, Secret    []byte // nil until the session is opened
	Ended         api.Reason
	TTL, Deadline time.Duration
	Requests      map[uint64]*Request      // by their sequence numbers
	Promised      map[uint64]time.Duration // for each hold, the latest deadline that the client has received

	mark   uint64
	living []int // the processes that have opened or joined it
}

// NewSession returns a session for a client that will use its Dial.
func (a *Agent) NewSession() *Session {
	return &Session{Agent: a, NextAnswer: map[string]*api.Answer{}, Requests: map[uint64]*Request{}, Promised: map[uint64]time.Duration{}}
}

func holderShare(ttl time.Duration) time.Duration { return ttl / 100 * 98 }

func toDuration(nanos uint64) time.Duration { return time.Duration(min(nanos, math.MaxInt64)) }

// Handle carries out a request without logging or judging it. Call it inside With.
func (s *Session) Handle(st *Stream, m *api.SessionRequest) {
	if _, kind := Sequence(m); s.Deaf && kind != "beat" && kind != "open" && kind != "resume" {
		return
	}
	switch r := m.Request.(type) {
	case *api.SessionRequest_Open:
		s.open(st, r.Open)
	case *api.SessionRequest_Resume:
		if s.is(r.Resume.Session, r.Resume.Secret) {
			s.attach(st, r.Resume.Seq, toDuration(r.Resume.ClockNanos))
		}
	case *api.SessionRequest_Join:
		s.join(st, r.Join)
	case *api.SessionRequest_Beat:
		if s.ID != nil && !s.Silent && !st.joined {
			s.lease(st, toDuration(r.Beat.ClockNanos)+holderShare(s.TTL))
		}
	case *api.SessionRequest_Acquire:
		s.acquire(st, r.Acquire)
	case *api.SessionRequest_Take:
		s.noteTerms(r.Take.Acquire.Lock, r.Take.Acquire.Terms)
		s.acquire(st, r.Take.Acquire)
	case *api.SessionRequest_Convert:
		s.convert(st, r.Convert.Hold, r.Convert.Token, r.Convert.Number, &r.Convert.Mode, nil)
	case *api.SessionRequest_Describe:
		s.convert(st, r.Describe.Hold, r.Describe.Token, r.Describe.Number, nil, r.Describe.Metadata)
	case *api.SessionRequest_Cancel:
		s.cancel(st, r.Cancel.Target)
	case *api.SessionRequest_Release:
		s.release(st, r.Release)
	case *api.SessionRequest_SetTtl:
		s.setTTL(st, r.SetTtl)
	case *api.SessionRequest_Reconcile:
		s.reconcile(st, r.Reconcile)
	case *api.SessionRequest_End:
		s.End(api.Reason_REASON_SESSION_ENDED)
		st.Say(&api.Ended{Reason: api.Reason_REASON_SESSION_ENDED})
	}
}

// is reports whether the client has named this session.
func (s *Session) is(id, secret []byte) bool {
	same := s.ID != nil && bytes.Equal(s.ID, id) && bytes.Equal(s.Secret, secret)
	s.check(same, "another session")
	return same
}

func (s *Session) request(seq uint64) *Request {
	if s.Requests[seq] == nil {
		s.Requests[seq] = &Request{session: s}
	}
	return s.Requests[seq]
}

func (s *Session) open(st *Stream, o *api.Open) {
	if s.drained {
		s.note("refuse")
		st.Say(&api.Attached{Seq: o.Seq, Reason: api.Reason_REASON_QUEUE_FULL, ClockNanos: uint64(s.Now())})
		return
	}
	if s.ID == nil {
		s.ID, s.Secret, s.TTL = o.Session, o.Secret, toDuration(o.TtlNanos)
		s.sessions = append(s.sessions, s)
		s.watch(s, st.pid)
		s.note("open")
	}
	if s.is(o.Session, o.Secret) {
		s.attach(st, o.Seq, toDuration(o.ClockNanos))
	}
}

func (s *Session) attach(st *Stream, seq uint64, sent time.Duration) {
	if !s.Shy {
		s.Deadline = max(s.Deadline, sent+holderShare(s.TTL))
		s.Attached(st, seq, cmp.Or(s.Ended, ok))
	}
}

// Attached sends the answer to Open, Resume or Join. Call it inside With.
func (s *Session) Attached(st *Stream, seq uint64, reason api.Reason) {
	a := &api.Attached{Seq: seq, Reason: reason, DeadlineNanos: uint64(s.Deadline), TtlNanos: uint64(s.TTL), ClockNanos: uint64(s.Now()), LongLists: true}
	if s.Attach != nil {
		s.Attach(a)
		s.Attach = nil
	}
	st.Say(a)
}

func (s *Session) join(st *Stream, j *api.Join) {
	st.joined = true
	if !s.is(j.Session, j.Secret) || s.Ended != 0 {
		st.Say(&api.Attached{Reason: api.Reason_REASON_DENIED, Detail: "no such session", ClockNanos: uint64(s.Now())})
		return
	}
	s.watch(s, st.pid)
	s.note("join")
	if s.Shy || s.deafTo != nil && s.deafTo(st.pid) {
		return
	}
	reason := ok
	if len(s.JoinAnswers) > 0 {
		reason, s.JoinAnswers = s.JoinAnswers[0], s.JoinAnswers[1:]
	}
	s.Attached(st, 0, reason)
}

func (s *Session) lease(st *Stream, deadline time.Duration) {
	s.Deadline = max(s.Deadline, deadline)
	st.Say(&api.Lease{DeadlineNanos: uint64(deadline), ClockNanos: uint64(s.Now())})
}

// TellLease reports a deadline to the client.
func (s *Session) TellLease(deadline time.Duration) { s.With(func() { s.lease(s.Stream, deadline) }) }

// scripted sends the answer that NextAnswer has for a kind of request, if there is one.
func (s *Session) scripted(st *Stream, kind string, seq uint64) bool {
	a := s.NextAnswer[kind]
	if a != nil {
		delete(s.NextAnswer, kind)
		a.Seq = seq
		st.Say(a)
	}
	return a != nil
}

func (s *Session) acquire(st *Stream, q *api.Acquire) {
	switch {
	case s.scripted(st, "acquire", q.Seq):
	case s.reach != 0:
		st.Say(&api.Reach{Reason: s.reach})
	case s.refuses != 0:
		s.note("refuse")
		st.Say(&api.Answer{Seq: q.Seq, Reason: s.refuses, Detail: s.refusalText})
	default:
		r := s.request(q.Seq)
		if r.Standing == nil {
			r.terms, r.priority, r.metadata = q.Terms, q.Priority, q.Metadata
			s.take(r, q.Lock, q.Seq, q.Try)
		}
		answer := &api.Answer{Seq: q.Seq, Reason: ok, Standing: r.Told()}
		if r.Standing.State == api.Standing_STATE_GONE {
			answer.Reason = r.Standing.Reason
		}
		st.Say(answer)
	}
}

// convert handles Convert, and Describe if mode is nil.
func (s *Session) convert(st *Stream, seq, token, number uint64, mode *api.Mode, metadata map[string]string) {
	r := s.Requests[seq]
	if r == nil || r.Standing.GetState() != api.Standing_STATE_HELD {
		st.Say(&api.Converted{Hold: seq, Number: number, Reason: api.Reason_REASON_NOT_HELD})
		return
	}
	s.check(token == r.Standing.Token || token == r.former, "conversion of %d with token %d", seq, token)
	l, reason := s.lock(r.Standing.Lock), ok
	switch {
	case mode == nil:
		r.metadata = metadata
		s.record(api.Change_WHAT_DESCRIBED, r.Standing)
		s.note("describe %s", r.Standing.Lock)
	case *mode == r.Standing.Mode:
	case len(l.holders) > 1:
		reason = api.Reason_REASON_HELD
	default:
		s.token++
		r.former = r.Standing.Token
		r.Standing.Token, r.Standing.Mode, r.terms = s.token, *mode, &api.Terms{Mode: *mode}
		s.passOn(l)
	}
	st.Say(&api.Converted{Hold: seq, Number: number, Reason: reason, Standing: r.Told()})
}

// Told returns the standing as it is sent to the client. Call it inside With.
func (r *Request) Told() *api.Standing {
	st := proto.CloneOf(r.Standing)
	if st.State == api.Standing_STATE_HELD && st.DeadlineNanos == 0 {
		st.DeadlineNanos = uint64(r.session.Deadline)
	}
	return st
}

// Update sends the standing to the client, if the request is a session's. Call it inside With.
func (r *Request) Update() {
	if r.session != nil {
		r.session.Stream.Say(&api.Update{Standing: r.Told()})
	}
}

// Leave ends a hold or a wait, and does not tell the client. Call it inside With.
func (s *Session) Leave(seq uint64, reason api.Reason) { s.leave(s.Requests[seq], reason) }

// Lose is Leave, and tells the client.
func (s *Session) Lose(seq uint64, reason api.Reason) {
	s.Leave(seq, reason)
	s.Requests[seq].Update()
}

func (s *Session) cancel(st *Stream, target uint64) {
	r := s.request(target)
	if r.Standing == nil {
		r.Standing = &api.Standing{Seq: target, State: api.Standing_STATE_WAITING}
	}
	s.leave(r, api.Reason_REASON_CANCELLED)
	s.note("cancel")
	st.Say(&api.Update{Standing: r.Told()})
}

func (s *Session) release(st *Stream, q *api.Release) {
	s.check(q.Lost == (q.Seq == 0), "release %v", q)
	if q.Seq != 0 && s.scripted(st, "release", q.Seq) {
		return
	}
	s.check(s.Requests[q.Hold] != nil, "release of unknown %d", q.Hold)
	hold := s.request(q.Hold)
	if hold.Standing == nil { // a test made the agent forget it
		hold.Standing = &api.Standing{Seq: q.Hold, State: api.Standing_STATE_GONE}
	}
	reason := api.Reason_REASON_NOT_HELD
	if hold.Standing.State == api.Standing_STATE_HELD && (hold.Standing.Token == q.Token || hold.former == q.Token) {
		reason = ok
		gone := api.Reason_REASON_RELEASED
		if q.Lost {
			gone = api.Reason_REASON_LOST
		}
		s.leave(hold, gone)
	}
	if q.Seq == 0 {
		st.Say(&api.Update{Standing: hold.Told()})
		return
	}
	r := s.request(q.Seq)
	r.answer = cmp.Or(r.answer, &api.Answer{Seq: q.Seq, Reason: reason})
	st.Say(r.answer)
}

func (s *Session) setTTL(st *Stream, q *api.SetTTL) {
	if s.scripted(st, "ttl", q.Seq) {
		return
	}
	r := s.request(q.Seq)
	if r.answer == nil {
		s.TTL = toDuration(q.TtlNanos)
		latest := s.Now() + holderShare(s.TTL)
		s.Deadline = min(s.Deadline, latest)
		for seq, old := range s.Promised {
			s.Promised[seq] = min(old, latest)
		}
	}
	r.answer = &api.Answer{Seq: q.Seq, Reason: ok, TtlNanos: q.TtlNanos}
	st.Say(r.answer)
}

func (s *Session) reconcile(st *Stream, q *api.Reconcile) {
	s.check(st.resumed && !st.reconciled, "reconcile out of place")
	st.list = append(st.list, q.Named...)
	if q.More {
		return
	}
	st.reconciled, st.next, st.named = true, q.Next, map[uint64]bool{}
	said := &api.Reconciled{}
	var known []*Request
	for i, b := range st.list {
		s.check(b.Seq < q.Next, "named %d at or above next %d", b.Seq, q.Next)
		s.check(i == 0 || st.list[i-1].Seq < b.Seq, "named in disorder")
		st.named[b.Seq] = true
		switch r := s.Requests[b.Seq]; {
		case r != nil && r.Standing != nil:
			s.check(b.Lock == r.Standing.Lock, "named %v, known %v", b, r.Standing)
			known = append(known, r)
		case r != nil && r.answer != nil:
			said.Answers = append(said.Answers, r.answer)
		default:
			said.Unseen = append(said.Unseen, b.Seq)
		}
	}
	for seq, r := range s.Requests {
		s.check(seq < q.Next, "sequence %d was used, next is %d", seq, q.Next)
		if r.Standing != nil && !st.named[seq] {
			s.leave(r, api.Reason_REASON_RELEASED) // this may grant a named wait
		}
	}
	// A real agent sends long answers in parts. Here every answer with two locks is long.
	for ; len(known) > 1; known = known[1:] {
		st.Say(&api.Reconciled{Standings: []*api.Standing{known[0].Told()}, More: true})
	}
	for _, r := range known {
		said.Standings = append(said.Standings, r.Told())
	}
	st.Say(said)
}

// End ends the session, and does not tell the client. Call it inside With.
func (s *Session) End(reason api.Reason) {
	first := s.Ended == 0
	s.Ended = reason
	for _, r := range s.Requests {
		if r.Standing != nil {
			s.leave(r, api.Reason_REASON_SESSION_ENDED)
		}
	}
	if first {
		s.note("end")
	}
}

func (s *Session) endAndTell(reason api.Reason) {
	if s.Ended == 0 {
		s.End(reason)
		s.Stream.Say(&api.Ended{Reason: reason})
	}
}

// EndSessions ends all sessions as if their leases had run out.
func (a *Agent) EndSessions() {
	a.With(func() {
		for _, s := range a.sessions {
			s.endAndTell(api.Reason_REASON_EXPIRED)
		}
	})
}

// Silence makes the agent stop renewing the leases of its sessions. It returns the latest deadline that any
// of them was given.
func (a *Agent) Silence() (latest time.Duration) {
	a.With(func() {
		for _, s := range a.sessions {
			s.Silent, s.Shy, latest = true, true, max(latest, s.Deadline)
		}
	})
	return latest
}

// Sent lists the kinds of the requests that reached the agent, except heartbeats.
func (s *Session) Sent() (kinds []string) {
	s.With(func() {
		for _, m := range s.Log {
			seq, kind := Sequence(m)
			if kind == "release" && seq == 0 {
				kind = "lost"
			}
			if kind != "beat" {
				kinds = append(kinds, kind)
			}
		}
	})
	return kinds
}
