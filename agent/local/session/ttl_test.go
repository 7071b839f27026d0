package session

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// told returns the deadline in the answer to an acquire.
func told(all []*api.SessionResponse) (v time.Duration) {
	for _, r := range all {
		if st := r.GetAnswer().GetStanding(); st.GetState() == api.Standing_STATE_HELD {
			v = time.Duration(st.DeadlineNanos)
		}
	}
	return v
}

func (s *side) full(p *linkpb.Propose) {
	s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
		Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL,
	}}})
}

func (s *side) changed(p *linkpb.Propose, ttl time.Duration) {
	s.applied(p, &command.Result{TtlNanos: uint64(ttl)})
}

// A larger TTL was answered, but does not count yet. Then the application asks for a
// smaller one. A heartbeat that was sent in between is answered, and this must not bring
// the larger TTL into force.
func TestLargerTTLDiesWithASmallerOne(t *testing.T) {
	for name, smaller := range map[string]time.Duration{"than both": 2 * time.Second, "between them": 7 * time.Second} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(5 * time.Second)
				a.setTTL(2, 10*time.Second)
				s.changed(s.proposal(), 10*time.Second)
				a.beat()
				b := s.beat()
				a.setTTL(3, smaller)
				p := s.proposal()
				s.confirmed(b)
				s.changed(p, smaller)
				a.heard()
				a.acquire(4, "x")
				s.applied(s.proposal(), held(4, "x", 5))
				if v := told(a.heard()); v > s.now()+smaller {
					t.Fatalf("deadline %v from now under a TTL of %v", v-s.now(), smaller)
				}
			})
		})
	}
}

// The TTL was raised, and then the leader died. The application sends heartbeats less often now.
// The agent has to vouch for it to the next leader all the same, or the holds are lost.
func TestLargerTTLAllowsFewerHeartbeats(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(10 * time.Second)
		s.holds(a, 2, "x", 5)
		a.setTTL(3, 10*time.Minute)
		s.changed(s.proposal(), 10*time.Minute)
		s.pass(4 * time.Second) // an election
		s.relink()
		s.applied(s.proposal(), held(2, "x", 5))
		s.confirmed(s.beat())
		if v := s.h.sessions[a.id].lease.deadline; v < s.now()+9*time.Minute {
			t.Fatalf("deadline %v from now under a TTL of 10 m", v-s.now())
		}
	})
}

// If a change of TTL is refused, the TTL that is in force counts again.
func TestRefusedTTLIsOff(t *testing.T) {
	for name, refuse := range map[string]func(*side, *app){
		"full queue": func(s *side, a *app) { a.setTTL(3, time.Second); s.full(s.proposal()) },
		"invalid":    func(_ *side, a *app) { a.setTTL(3, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(30 * time.Second)
				s.holds(a, 2, "x", 5)
				refuse(s, a)
				a.heard()
				for range 30 {
					a.beat()
					s.confirmed(s.beat())
					s.pass(700 * time.Millisecond)
				}
				a.heard()
				a.beat()
				s.confirmed(s.beat())
				if at, _ := gone(a.heard(), 2); at >= 0 {
					t.Fatal("the hold was lost by a TTL that was refused")
				}
				if left := s.h.sessions[a.id].lease.deadline - s.now(); left < 29*time.Second {
					t.Fatalf("deadline only %v ahead under a TTL of 30 s", left)
				}
			})
		})
	}
}

// A smaller TTL also brings the holder deadline of a revoked hold nearer. A new leader computes the
// last possible the holder deadline of that hold from the TTL that it finds.
func TestSmallerTTLAndARevokedHold(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(60 * time.Second)
		s.holds(a, 2, "x", 5)
		mark := heldStanding(2, "x", 5)
		mark.Revoked = true
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: mark}})
		a.setTTL(3, 2*time.Second)
		s.changed(s.proposal(), 2*time.Second)
		a.heard()
		s.pass(2 * time.Second)
		s.h.Tick()
		if at, _ := gone(a.heard(), 2); at < 0 {
			t.Fatal("the revoked hold outlived the smaller TTL")
		}
	})
}

// A full queue refuses the repetition of an acquire that waits. The wait itself goes on.
func TestFullQueueForgetsNoWait(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		waiting := &command.Standing{Seq: 2, State: command.Standing_STATE_WAITING, Lock: "x"}
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{waiting}})
		a.heard()
		b := s.connect(a)
		b.resume(3, 0)
		s.attached(b, s.proposal(), 2)
		for _, p := range s.proposals() {
			if p.Command.GetAcquire() != nil {
				s.full(p)
			}
		}
		if s.h.sessions[a.id].entries[2] == nil {
			t.Fatal("the wait is forgotten")
		}
		for _, r := range b.heard() {
			if r.GetAnswer().GetReason() == api.Reason_REASON_QUEUE_FULL {
				t.Fatal("a wait that stands was answered with QUEUE_FULL")
			}
		}
	})
}

// The leader was about to end a session, and then withdraws this. The session is
// reconciled on the current link, and this confirms it again.
func TestWithdrawnEndIsReconciled(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ending{Ending: true}})
		a.beat()
		s.h.Tick()
		for _, p := range s.proposals() {
			if p.Command.GetReconcile() != nil {
				s.applied(p, &command.Result{})
			}
		}
		if !s.h.sessions[a.id].lease.confirmed {
			t.Fatal("never confirmed again")
		}
	})
}

// When this agent has dropped a session, its heartbeats except the session. When the
// session is resumed on the same link, the agent vouches for it again.
func TestDroppedSessionIsExcepted(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.connect(a)
		b.resume(2, 0)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT})
		if n := len(s.beat().Except); n != 1 {
			t.Fatalf("%d excepted, want the dropped session", n)
		}
		c := s.connect(a)
		c.resume(3, 0)
		s.attached(c, s.proposal(), 2)
		c.list(4)
		for _, p := range s.proposals() {
			s.applied(p, &command.Result{})
		}
		c.beat()
		if n := len(s.beat().Except); n != 0 {
			t.Fatalf("%d excepted, want none", n)
		}
	})
}

// An application gives up a change of TTL that is still on its way. The change may still be
// applied, so the holder deadline must not be computed from the old TTL.
func TestForgottenTTLStillCounts(t *testing.T) {
	for name, forget := range map[string]func(*app){
		"not on the list": func(a *app) { a.list(5, &api.Belief{Seq: 2, Token: 5, Lock: "x"}) },
		"cancelled": func(a *app) {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: 3}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				s.holds(a, 2, "x", 5)
				a.setTTL(3, 2*time.Second)
				s.proposal() // not answered yet
				forget(a)
				s.proposals()
				a.acquire(4, "y") // refused: after this, the agent looks at the TTL in force
				for _, p := range s.proposals() {
					s.full(p)
				}
				a.beat()
				s.confirmed(s.beat())
				if v := s.h.sessions[a.id].lease.deadline; v > s.now()+2*time.Second {
					t.Fatalf("deadline %v from now while a TTL of 2 s may be in force", v-s.now())
				}
			})
		})
	}
}

// The cluster says only that the sequence of a change of TTL is used up. It is not known
// whether the change was applied, so the smaller TTL goes on counting.
func TestStaleTTLStaysSmall(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		a.setTTL(3, 2*time.Second)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_STALE_SEQUENCE})
		if all := a.heard(); len(all) != 1 || !all[0].GetAnswer().GetUnknown() {
			t.Errorf("the application was told %v", all)
		}
		a.beat()
		s.confirmed(s.beat())
		if v := s.h.sessions[a.id].lease.deadline; v > s.now()+2*time.Second {
			t.Fatalf("deadline %v from now while a TTL of 2 s may be in force", v-s.now())
		}
	})
}

// After a restart, the agent does not know the TTL of a session that is resumed. Its answer names
// the TTL from which it computes the holder deadline from then on. If it named a smaller one, the
// SDK would subtract too little from a Lease that arrives while a smaller TTL is requested.
func TestResumeNamesTheTTLOfLaterLeases(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(time.Minute)
		s.holds(a, 2, "x", 5)
		s.restart(8)
		b := s.connect(a)
		b.resume(3, s.now()+50*time.Second)
		s.attached(b, s.proposal(), 2)
		var named time.Duration
		for _, r := range b.heard() {
			named = max(named, time.Duration(r.GetAttached().GetTtlNanos()))
		}
		b.list(4, &api.Belief{Seq: 2, Token: 5, Lock: "x"})
		s.applied(s.proposal(), held(2, "x", 5))
		b.beat()
		s.confirmed(s.beat())
		if _, v := renewal(b.heard()); v > s.now()+named {
			t.Fatalf("deadline %v from now, after the answer named a TTL of %v", v-s.now(), named)
		}
	})
}

// An application that was resumed after a restart of its agent resumes again. The agent must still
// give none of its holds back before the holder deadline that the application was told earlier.
func TestSecondListKeepsTheEarlierV(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(time.Minute)
		s.holds(a, 2, "x", 5)
		s.restart(8)
		b, v := s.connect(a), s.now()+50*time.Second
		b.resume(3, v)
		s.attached(b, s.proposal(), 2)
		b.list(4, &api.Belief{Seq: 2, Token: 5, Lock: "x"}) // the leader dies, and does not answer this
		c := s.connect(b)
		c.resume(4, v)
		s.relink()
		s.pass(20 * time.Second)
		for _, p := range s.proposals() {
			s.attached(c, p, 3)
		}
		c.list(5, &api.Belief{Seq: 2, Token: 5, Lock: "x"})
		s.h.Tick()
		for _, p := range s.proposals() {
			if p.Command.GetRelease() != nil {
				t.Fatalf("given back %v before its deadline", v-s.now())
			}
		}
	})
}
