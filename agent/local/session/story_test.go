package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

const usualTTL = 10 * time.Second

// The host was asleep until after the holder deadline. Whatever the agent does first, the hold is
// lost, and the application is told so before it gets any newer deadline.
func TestVNeverComesBack(t *testing.T) {
	for name, first := range map[string]func(*side, *app, *linkpb.Beat){
		"the answer to a heartbeat from before": func(s *side, _ *app, b *linkpb.Beat) { s.confirmed(b) },
		"a tick":                                func(s *side, _ *app, b *linkpb.Beat) { s.h.Tick(); s.confirmed(b) },
		"the application's beat":                func(s *side, a *app, b *linkpb.Beat) { a.beat(); s.confirmed(b) },
		"a heartbeat of its own":                func(s *side, _ *app, b *linkpb.Beat) { s.confirmed(s.beat()) },
		"an answer out of a list":               func(s *side, a *app, b *linkpb.Beat) { s.relink(); s.settle(2); s.confirmed(s.beat()) },
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				s.holds(a, 2, "x", 5)
				s.pass(9 * time.Second)
				a.beat()
				b := s.beat()
				s.pass(time.Second) // the deadline was 9.8 s after the open
				first(s, a, b)
				told := a.heard()
				lostAt, why := gone(told, 2)
				leaseAt, _ := renewal(told)
				if lostAt < 0 || why != api.Reason_REASON_LOST || leaseAt >= 0 && leaseAt < lostAt {
					t.Fatalf("lost at %d (%v), newer lease at %d in %v", lostAt, why, leaseAt, told)
				}
			})
		})
	}
}

// settle answers the reconcile with which a new link begins. It says that the sequences
// in seqs are held with token 5.
func (s *side) settle(seqs ...uint64) {
	for _, p := range s.proposals() {
		if p.Command.GetReconcile() == nil {
			continue
		}
		r := &command.Result{}
		for _, b := range p.Command.GetReconcile().Named {
			for _, seq := range seqs {
				if b.Seq == seq {
					r.Standings = append(r.Standings, heldStanding(seq, "x", 5))
				}
			}
		}
		s.applied(p, r)
	}
}

// A lost hold is given back with a release. The release is repeated on every link until
// it is applied, and is sent before any new acquire.
func TestLostIsGivenBack(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		s.pass(usualTTL)
		s.h.Tick()
		a.acquire(3, "x")
		for range 3 {
			released := false
			for _, p := range s.proposals() {
				switch c := p.Command; {
				case c.GetRelease() != nil:
					released = c.GetRelease().Hold == 2 && c.GetRelease().Token == 5 && c.GetRelease().Lost
				case c.GetAcquire() != nil && !released:
					t.Fatal("the lock was asked for anew before the lost hold was given back")
				}
			}
			if !released {
				t.Fatal("the lost hold was not given back")
			}
			s.relink()
		}
	})
}

// The holder deadline moves only by a heartbeat that was sent after the session was confirmed. When
// an earlier heartbeat arrived, the leader did not know the session yet.
func TestBeatFromBeforeTheConfirmation(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		open := s.proposal()
		s.pass(time.Second)
		a.beat()
		before := s.beat()
		s.attached(a, open, 1)
		s.pass(time.Second)
		after := s.beat()
		a.heard()
		s.confirmed(before)
		if at, v := renewal(a.heard()); at >= 0 {
			t.Errorf("moved to %v by a heartbeat that did not speak for it", v)
		}
		s.confirmed(after)
		if at, _ := renewal(a.heard()); at < 0 {
			t.Error("not moved by a heartbeat that did")
		}
	})
}

// The holder deadline counts from the sending of a heartbeat, however late the answer comes.
func TestBeatCountsFromItsSending(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.pass(time.Second)
		a.beat()
		began := s.now()
		b := s.beat()
		s.pass(time.Second)
		a.heard()
		s.confirmed(b)
		if _, v := renewal(a.heard()); v != began+9800*time.Millisecond {
			t.Errorf("deadline is %v after the sending", v-began)
		}
	})
}

// If a process sends no heartbeats, the agent does not vouch for it, and the holder deadline does
// not move.
func TestStoppedProcessIsExcepted(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.heard()
		s.pass(usualTTL/vouchFraction - time.Millisecond)
		young := s.beat()
		s.pass(time.Millisecond)
		old := s.beat()
		if len(young.Except) != 0 || len(old.Except) != 1 {
			t.Fatalf("excepted: %d, then %d", len(young.Except), len(old.Except))
		}
		s.confirmed(young)
		_, v := renewal(a.heard())
		s.confirmed(old)
		if _, later := renewal(a.heard()); later != 0 {
			t.Errorf("deadline went from %v to %v by a heartbeat that excepted the session", v, later)
		}
	})
}

// If an application asks for a smaller TTL, the holder deadline counts with the smaller TTL from
// that moment on, whatever becomes of the request. Answers that were made with the larger TTL do
// not raise the holder deadline.
func TestSmallerTTLCountsFirst(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		a.setTTL(3, time.Second)
		if s.proposal().Command.GetSetTtl() == nil {
			t.Fatal("not asked for")
		}
		s.pass(990 * time.Millisecond)
		s.h.Tick()
		if at, why := gone(a.heard(), 2); at < 0 || why != api.Reason_REASON_LOST {
			t.Error("still held past the smaller TTL's deadline")
		}
	})
}

// A larger TTL counts for heartbeats that are sent after its answer.
func TestLargerTTLCountsLater(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(time.Second)
		a.setTTL(2, usualTTL)
		p := s.proposal()
		began := s.now()
		before := s.beat()
		s.applied(p, &command.Result{TtlNanos: uint64(usualTTL)})
		after := s.beat()
		a.heard()
		s.confirmed(before)
		if _, v := renewal(a.heard()); v > began+time.Second {
			t.Errorf("deadline %v too far by a heartbeat from before the answer", v-began)
		}
		s.confirmed(after)
		if _, v := renewal(a.heard()); v != began+9800*time.Millisecond {
			t.Errorf("deadline at %v", v-began)
		}
	})
}

// If little time is left before the holder deadline when a grant comes, the agent renews first, and
// reports the hold after that.
func TestLateGrantRenewsFirst(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		p := s.proposal()
		s.pass(9 * time.Second)
		a.beat()
		s.applied(p, held(2, "x", 5))
		if told := a.heard(); len(told) != 0 {
			t.Fatalf("reported 0.8 s before the deadline: %v", told)
		}
		s.confirmed(s.beat())
		told := a.heard()
		st := told[len(told)-1].GetAnswer().GetStanding()
		if st.GetState() != api.Standing_STATE_HELD || time.Duration(st.DeadlineNanos)-s.now() < 9*time.Second {
			t.Fatalf("told %v", told)
		}
	})
}

// The holder deadline of a revoked hold does not move, although the holder deadline of its session
// does. When it has passed, the hold is given back.
func TestRevokedHoldIsFrozen(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		s.holds(a, 3, "y", 6)
		mark := heldStanding(2, "x", 5)
		mark.Revoked = true
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: mark}})
		for range 10 {
			s.pass(time.Second)
			a.beat()
			s.confirmed(s.beat())
		}
		told := a.heard()
		if at, _ := gone(told, 2); at < 0 {
			t.Error("the revoked hold outlived its deadline")
		}
		if at, _ := gone(told, 3); at >= 0 {
			t.Error("the other hold did not live on")
		}
	})
}

// A list covers only the sequences that the agent has seen, and no later ones.
func TestListEndsAtTheFirstUnseen(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 4, "x", 5)
		s.relink()
		r := s.proposal().Command.GetReconcile()
		if r.GetNext() != 5 || len(r.Named) != 1 || r.Named[0].Seq != 4 || r.Named[0].Token != 5 {
			t.Fatalf("listed %v", r)
		}
	})
}

// An acquire was sent after the application made its list, but arrived before it. The
// list does not end the acquire.
func TestAcquireOvertakesTheApplicationsList(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.connect(a)
		b.resume(2, 0)
		s.attached(b, s.proposal(), 2)
		b.acquire(5, "x")
		s.frames()
		b.list(3)
		if r := s.proposal().Command.GetReconcile(); len(r.GetNamed()) != 1 || r.Named[0].Seq != 5 {
			t.Fatalf("the acquire was taken away by a list that was made before it: %v", r)
		}
	})
}

// A process dies while its open is on its way. As soon as the answer says under which
// attachment, the agent removes the process, and this ends the session.
func TestDeathDuringAnOpen(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, time.Minute)
		open := s.proposal()
		close(a.exited)
		synctest.Wait()
		if b := s.beat(); len(b.Except) != 1 {
			t.Error("a dead process was vouched for")
		}
		s.attached(a, open, 9)
		p := s.proposal()
		if p.Command.GetLeave().GetProcess() != open.Command.GetOpen().Process.Id || p.Command.Attachment != 9 {
			t.Fatalf("no leave under attachment 9 but %v", p.Command)
		}
	})
}

// If an open is sent again, the cluster repeats its first answer, and this has renewed nothing. So
// the holder deadline still counts from the first sending.
func TestRepeatedOpenKeepsItsTime(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		began := s.now()
		a := s.opened(usualTTL)
		s.pass(5 * time.Second)
		b := s.connect(a)
		b.open(1, usualTTL)
		s.attached(b, s.proposal(), 1)
		for _, r := range b.heard() {
			if d := r.GetAttached(); d != nil && time.Duration(d.DeadlineNanos)-began > 9800*time.Millisecond {
				t.Errorf("deadline %v after the first sending", time.Duration(d.DeadlineNanos)-began)
			}
		}
	})
}

// If a resume is sent again, the holder deadline counts from its first sending too.
func TestRepeatedResumeKeepsItsTime(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.pass(time.Second)
		began := s.now()
		b := s.connect(a)
		b.resume(2, 0)
		s.attached(b, s.proposal(), 2)
		s.pass(5 * time.Second)
		c := s.connect(b)
		c.resume(2, 0)
		s.attached(c, s.proposal(), 2)
		c.list(3)
		s.settle()
		if _, v := renewal(c.heard()); v-began > 9800*time.Millisecond {
			t.Errorf("deadline %v after the first sending", v-began)
		}
	})
}

// If an open was sent twice, it is answered twice, and the session is confirmed once.
func TestOpenAskedTwice(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		b := s.connect(a)
		b.open(1, usualTTL)
		for _, p := range s.proposals() {
			s.attached(b, p, 1)
		}
		s.pass(time.Second)
		b.heard()
		s.confirmed(s.beat())
		if at, _ := renewal(b.heard()); at < 0 {
			t.Error("renewed no more")
		}
	})
}

// After a restart, an agent knows nothing about a resumed session until the application
// sends its list. Until then it must not send a list of its own: the cluster would
// release the holds that are missing there.
func TestNoListBeforeTheApplications(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		s.restart(8)
		b := s.connect(a)
		b.resume(9, s.now()+usualTTL)
		s.attached(b, s.proposal(), 2)
		s.relink()
		for _, p := range s.proposals() {
			if r := p.Command.GetReconcile(); r != nil {
				t.Fatalf("gave back all below %d but %v", r.Next, r.Named)
			}
		}
		b.list(9, &api.Belief{Seq: 2, Token: 5, Lock: "x"})
		if r := s.proposal().Command.GetReconcile(); r.GetNext() != 10 || len(r.Named) != 1 {
			t.Fatalf("then listed %v", r)
		}
	})
}

// A hold was revoked while its agent was away. Until the reconcile has told the agent so, nothing
// may move the holder deadline of this hold: neither the resume nor a heartbeat.
func TestRevokedWhileTheAgentRestarts(t *testing.T) {
	for name, between := range map[string]func(*side, *app){
		"at once":                    func(*side, *app) {},
		"a heartbeat is answered":    func(s *side, a *app) { a.beat(); s.confirmed(s.beat()) },
		"it was sent after the list": func(s *side, a *app) { a.list(9, &api.Belief{Seq: 2, Token: 5, Lock: "x"}); s.confirmed(s.beat()) },
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				s.holds(a, 2, "x", 5)
				v := s.now() + 9800*time.Millisecond
				s.restart(8)
				s.pass(5 * time.Second)
				b := s.connect(a)
				b.resume(9, v)
				resume := s.proposal()
				s.pass(time.Second)
				s.attached(b, resume, 2)
				s.pass(time.Second)
				between(s, b)
				b.list(9, &api.Belief{Seq: 2, Token: 5, Lock: "x"})
				for _, p := range s.proposals() {
					r := &command.Result{Standings: []*command.Standing{heldStanding(2, "x", 5)}}
					r.Standings[0].Revoked = true
					s.applied(p, r)
				}
				if at, moved := renewal(b.heard()); at >= 0 && name != "at once" && moved == 0 {
					t.Fatal("unreadable lease")
				}
				s.pass(3 * time.Second) // past the deadline from before
				s.h.Tick()
				if at, why := gone(b.heard(), 2); at < 0 || why != api.Reason_REASON_LOST {
					t.Error("the revoked hold outlived the deadline it had when it was revoked")
				}
			})
		})
	}
}

// After a restart, the agent knows a session only from what its application says, and
// assumes a short TTL until the cluster reports the real one. The application may rely on
// a hold for longer than that. The agent does not give the hold back before then, because
// a stopped application would not hear of it.
func TestListedHoldLastsAsLongAsBelieved(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		const ttl = time.Minute
		a := s.opened(ttl)
		s.holds(a, 2, "x", 5)
		v := s.now() + ttl/100*98
		s.restart(8)
		b := s.connect(a)
		b.resume(3, v)
		s.attached(b, s.proposal(), 2)
		b.list(4, &api.Belief{Seq: 2, Token: 5, Lock: "x"})
		s.settle(2)
		s.h.LinkDown()
		b.heard()
		for s.now() < v {
			s.h.Tick()
			if at, why := gone(b.heard(), 2); at >= 0 {
				t.Fatalf("told gone (%v) %v before its deadline", why, v-s.now())
			}
			s.pass(time.Second)
		}
		s.h.Tick()
		if at, why := gone(b.heard(), 2); at < 0 || why != api.Reason_REASON_LOST {
			t.Fatalf("not told lost at its deadline: %v", why)
		}
	})
}
