package fakeagent

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Sequence returns the sequence number of a request, which may be 0, and its kind.
func Sequence(m *api.SessionRequest) (uint64, string) {
	switch r := m.Request.(type) {
	case *api.SessionRequest_Open:
		return r.Open.Seq, "open"
	case *api.SessionRequest_Resume:
		return r.Resume.Seq, "resume"
	case *api.SessionRequest_Acquire:
		return r.Acquire.Seq, "acquire"
	case *api.SessionRequest_Take:
		return r.Take.Acquire.Seq, "take"
	case *api.SessionRequest_Convert:
		return 0, "convert"
	case *api.SessionRequest_Describe:
		return 0, "describe"
	case *api.SessionRequest_Release:
		return r.Release.Seq, "release"
	case *api.SessionRequest_SetTtl:
		return r.SetTtl.Seq, "ttl"
	case *api.SessionRequest_Join:
		return 0, "join"
	case *api.SessionRequest_Beat:
		return 0, "beat"
	case *api.SessionRequest_Cancel:
		return 0, "cancel"
	case *api.SessionRequest_Reconcile:
		return 0, "reconcile"
	}
	return 0, "end"
}

// judge checks that the client follows the protocol.
func (s *Session) judge(st *Stream, m *api.SessionRequest) {
	seq, kind := Sequence(m)
	greeting := kind == "open" || kind == "resume" || kind == "join"
	s.check(!st.joined || kind == "beat", "a member sent %v", m)
	s.check(greeting != st.greeted, "%s: greeted %v", kind, st.greeted)
	st.greeted = true
	if kind == "resume" {
		st.resumed = true
	}
	if st.resumed && !st.reconciled {
		s.check(greeting || kind == "beat" || kind == "reconcile", "%s before reconcile", kind)
	}
	if kind != "join" && !st.joined {
		s.judgeAcks(m)
	}
	if greeting || kind == "beat" {
		s.checkReading(toDuration(cmp.Or(m.GetOpen().GetClockNanos(), m.GetResume().GetClockNanos(), m.GetJoin().GetClockNanos(), m.GetBeat().GetClockNanos())))
	}
	if seq == 0 {
		return
	}
	s.check(seq > m.AckMark && !slices.Contains(m.AckAbove, seq), "%s %d is acknowledged in its own request", kind, seq)
	s.check(seq > s.mark, "%s %d at or below the mark %d", kind, seq, s.mark)
	s.check(!st.reconciled || seq >= st.next || st.named[seq], "%s %d is below next %d and was not named", kind, seq, st.next)
	body := proto.CloneOf(m)
	body.AckMark, body.AckAbove = 0, nil
	if o := body.GetOpen(); o != nil {
		s.check(len(o.Session) == 16 && len(o.Secret) == 32, "id and secret of %d and %d bytes", len(o.Session), len(o.Secret))
		o.ClockNanos = 0
	}
	r := s.Requests[seq]
	if r == nil {
		s.Requests[seq] = &Request{session: s, Body: body}
		return
	}
	s.check(kind != "resume", "resume %d repeated", seq)
	s.check(proto.Equal(r.Body, body), "sequence %d names two requests:\n%v\n%v", seq, r.Body, body)
}

func (s *Session) judgeAcks(m *api.SessionRequest) {
	s.check(m.AckMark >= s.mark, "mark fell from %d to %d", s.mark, m.AckMark)
	s.mark = max(s.mark, m.AckMark)
	for seq, r := range s.Requests {
		if seq <= m.AckMark || slices.Contains(m.AckAbove, seq) {
			s.check(r.Delivered || r.Body.GetResume() != nil, "%d acknowledged without an answer: %v", seq, r.Body)
		}
	}
}

// checkReading checks a clock reading. With virtual time, a reading that was taken at
// sending is equal to the time of arrival.
func (s *Session) checkReading(at time.Duration) {
	s.check(at == s.Now() || !s.VirtualTime && at < s.Now(), "reading of %v at %v", at, s.Now())
}

func (s *Session) check(good bool, format string, args ...any) {
	if !good && s.fault != nil {
		s.fault("contract: "+format, args...)
	}
}

// delivered notes which answers the client has really received.
func (s *Session) delivered(m *api.SessionResponse) {
	note := func(seq uint64) {
		if r := s.Requests[seq]; r != nil {
			r.Delivered = true
		}
	}
	standing := func(st *api.Standing) {
		note(st.GetSeq())
		if st.GetState() == api.Standing_STATE_HELD {
			s.promise(st.Seq, toDuration(st.DeadlineNanos))
		}
	}
	note(m.GetAttached().GetSeq())
	note(m.GetAnswer().GetSeq())
	standing(m.GetAnswer().GetStanding())
	standing(m.GetUpdate().GetStanding())
	standing(m.GetConverted().GetStanding())
	for _, st := range m.GetReconciled().GetStandings() {
		standing(st)
	}
	if v := m.GetLease(); v != nil {
		for seq := range s.Promised {
			if st := s.Requests[seq].Standing; st == nil || !st.Revoked {
				s.promise(seq, toDuration(v.DeadlineNanos))
			}
		}
	}
	for _, a := range m.GetReconciled().GetAnswers() {
		note(a.GetSeq())
	}
}

// promise notes until when the client may believe that it has the hold. If that time has
// passed, later reports cannot extend it.
func (s *Session) promise(seq uint64, v time.Duration) {
	if old, before := s.Promised[seq]; !before || s.Now() < old {
		s.Promised[seq] = max(old, v)
	}
}
