package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// further gives another process a stream, on which it has not said anything yet.
func (s *side) further(of *app) *app {
	a := &app{
		s: s, id: of.id, exited: make(chan struct{}),
		in: make(chan *api.SessionRequest, 16), closed: make(chan struct{}),
	}
	s.serve(a)
	return a
}

func (a *app) join() *app {
	a.say(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{
		Session: a.id[:], Secret: secret, ClockNanos: uint64(a.s.now()), ProcessKey: a.key,
	}}})
	return a
}

// resumed restarts the agent and resumes the session of a on a new stream. The resume is
// answered, and so is the application's list, which is empty.
func (s *side) resumed(a *app) *app {
	s.t.Helper()
	b, resume := s.resumes(a)
	s.attached(b, resume, 2)
	b.list(10)
	s.settle()
	return b
}

// resumes restarts the agent, and has the process of a send a resume on a new stream.
func (s *side) resumes(a *app) (*app, *linkpb.Propose) {
	s.t.Helper()
	s.restart(8)
	b := s.connect(a)
	b.resume(9, s.now()+usualTTL)
	return b, s.proposal()
}

// listing is the answer to a resume, with the processes that the log lists.
func listing(ids ...uint64) *command.Result {
	r := &command.Result{Attachment: 2, Incarnation: 8, TtlNanos: uint64(usualTTL)}
	for _, id := range ids {
		r.Processes = append(r.Processes, &command.Process{Id: id})
	}
	return r
}

// joined returns a process whose join was applied and answered.
func (s *side) joined(of *app) *app {
	s.t.Helper()
	a := s.further(of).join()
	p := s.proposal()
	if p.Command.GetJoin() == nil {
		s.t.Fatalf("asked for %v", p.Command)
	}
	s.applied(p, &command.Result{})
	if r := a.attached(); r.GetReason() != api.Reason_REASON_OK {
		s.t.Fatalf("told %v", r)
	}
	return a
}

func (a *app) exit() {
	close(a.exited)
	synctest.Wait()
}

// attached returns the newest answer to an open, resume or join; nil: none came since the
// last call.
func (a *app) attached() (last *api.Attached) {
	for _, r := range a.heard() {
		if r.GetAttached() != nil {
			last = r.GetAttached()
		}
	}
	return last
}

func (a *app) ended() api.Reason {
	for _, r := range a.heard() {
		if r.GetEnded() != nil {
			return r.GetEnded().Reason
		}
	}
	return 0
}

// leaves returns the process ids in the Leave commands.
func leaves(ps []*linkpb.Propose) (ids []uint64) {
	for _, p := range ps {
		if l := p.Command.GetLeave(); l != nil {
			ids = append(ids, l.Process)
		}
	}
	return ids
}

// A join is answered when the log lists the process. Until then, it is sent again over
// each new link. It names the attachment that the agent knows.
func TestJoinIsAnsweredOnceApplied(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		open := s.proposal()
		b := s.further(a).join()
		s.attached(a, open, 7)
		first := s.proposal().Command
		if first.GetJoin() == nil || first.Attachment != 7 || b.attached() != nil {
			t.Fatalf("asked for %v before the answer to the open", first)
		}
		s.relink()
		for _, p := range s.proposals() {
			if j := p.Command.GetJoin(); j != nil {
				if j.Process.Id != first.GetJoin().Process.Id || j.Process.Id == open.Command.GetOpen().Process.Id {
					t.Fatalf("process ids: opener %d, joined %d, then %d", open.Command.GetOpen().Process.Id,
						first.GetJoin().Process.Id, j.Process.Id)
				}
				s.applied(p, &command.Result{})
			}
		}
		r := b.attached()
		if r.GetReason() != api.Reason_REASON_OK || r.Seq != 0 || r.TtlNanos != uint64(usualTTL) ||
			time.Duration(r.DeadlineNanos) != s.now()+9800*time.Millisecond {
			t.Fatalf("told %v", r)
		}
		if s.relink(); len(s.proposals()) != 1 {
			t.Error("what was applied is repeated")
		}
	})
}

func TestJoinRefused(t *testing.T) {
	for name, tt := range map[string]struct {
		join func(*testing.T, *side, *app) *app
		want api.Reason
	}{
		"no such session": {func(_ *testing.T, s *side, a *app) *app {
			b := s.further(a)
			b.id = ID{9}
			return b.join()
		}, api.Reason_REASON_NOT_FOUND},
		"another secret": {func(_ *testing.T, s *side, a *app) *app {
			b := s.further(a)
			b.say(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{Session: b.id[:], Secret: make([]byte, 31)}}})
			return b
		}, api.Reason_REASON_DENIED},
		"no id": {func(_ *testing.T, s *side, a *app) *app {
			b := s.further(a)
			b.say(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{Secret: secret}}})
			return b
		}, api.Reason_REASON_INVALID},
		"more than a session may have": {func(_ *testing.T, s *side, a *app) *app {
			for range command.ProcessesMax - 1 {
				s.joined(a)
			}
			return s.further(a).join()
		}, api.Reason_REASON_LIMIT},
		"the log has too many": {func(_ *testing.T, s *side, a *app) *app {
			b := s.further(a).join()
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT, Detail: "full"})
			return b
		}, api.Reason_REASON_LIMIT},
		"it is being closed": {func(_ *testing.T, s *side, a *app) *app {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}})
			return s.further(a).join()
		}, api.Reason_REASON_SESSION_ENDED},
		"it ended meanwhile": {func(_ *testing.T, s *side, a *app) *app {
			b := s.further(a).join()
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_NO_SESSION, Detail: "gone"})
			return b
		}, api.Reason_REASON_SESSION_ENDED},
		"its open is refused": {func(_ *testing.T, s *side, a *app) *app {
			c := s.connect(nil)
			c.id, c.ttl = ID{3}, usualTTL
			c.open(1, usualTTL)
			b := s.further(c).join()
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT, Detail: "full"})
			return b
		}, api.Reason_REASON_LIMIT},
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				b := tt.join(t, s, s.opened(usualTTL))
				r := b.attached()
				if r.GetReason() != tt.want || r.Detail == "" {
					t.Fatalf("told %v", r)
				}
				if !isClosed(b.closed) {
					t.Error("the stream goes on")
				}
			})
		})
	}
}

// The opener dies while another process lives. The log removes the opener, and from then
// on the heartbeats of the other process keep the session alive. When the last process
// has left, the log ends the session.
func TestLastProcessEndsTheSession(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.open(1, usualTTL)
		open := s.proposal()
		s.attached(a, open, 1)
		b := s.joined(a)
		s.holds(a, 2, "x", 5)
		a.exit()
		all := s.proposals()
		if ids := leaves(all); len(ids) != 1 || ids[0] != open.Command.GetOpen().Process.Id {
			t.Fatalf("asked for %v", all)
		}
		s.applied(all[0], &command.Result{})
		for range 5 {
			s.pass(3 * time.Second)
			b.beat()
			f := s.beat()
			if len(f.Except) != 0 {
				t.Fatal("not vouched for, though one of its processes lives and beats")
			}
			s.confirmed(f)
		}
		s.pass(usualTTL/vouchFraction + time.Millisecond)
		if f := s.beat(); len(f.Except) != 1 {
			t.Fatal("vouched for, though nobody beats")
		}
		if sessions, holds, _ := s.h.Count(); sessions != 1 || holds != 1 {
			t.Errorf("%d sessions and %d holds left", sessions, holds)
		}
		b.exit()
		all = s.proposals()
		if len(all) != 1 || len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
	})
}

// A joined process dies first. The log removes it, and the session goes on with the
// opener. The opener's death is the last.
func TestJoinedProcessLeaves(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.joined(a)
		b.exit()
		s.relink() // the Leave command is lost with its link
		all := s.proposals()
		if ids := leaves(all); len(ids) != 1 {
			t.Fatalf("asked for %v", all)
		}
		a.exit()
		if all := s.proposals(); len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
	})
}

// While the opener lives, only its heartbeats count. If it is stopped, it loses its
// holds, whatever the other processes do.
func TestJoinedSpeakAfterTheOpenerOnly(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.joined(a)
		s.pass(usualTTL/vouchFraction + time.Millisecond)
		b.beat()
		if f := s.beat(); len(f.Except) != 1 {
			t.Error("vouched for by another process while the opener is stopped")
		}
		a.exit()
		s.frames()
		if f := s.beat(); len(f.Except) != 0 {
			t.Error("not vouched for by the one that lives and beats")
		}
	})
}

// When the TTL changes, the joined processes are told, because the interval of their
// heartbeats depends on it.
func TestJoinedHearsOfTheTTL(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.joined(a)
		a.setTTL(2, time.Second)
		if r := b.attached(); r.GetTtlNanos() != uint64(time.Second) || time.Duration(r.DeadlineNanos) > s.now()+time.Second {
			t.Fatalf("told %v", r)
		}
		s.applied(s.proposal(), &command.Result{TtlNanos: uint64(time.Second)})
		if r := b.attached(); r != nil {
			t.Fatalf("told %v again", r)
		}
	})
}

// When the session moves to another agent, the joined processes are not told that it has
// ended. They join again at the other agent.
func TestJoinedOfASessionThatMoved(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b, c := s.joined(a), s.further(a).join()
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Moved{Moved: true}})
		for _, x := range []*app{b, c} {
			if all := x.heard(); len(all) != 0 {
				t.Errorf("told %v", all)
			}
			if !isClosed(x.closed) {
				t.Error("the stream goes on")
			}
		}
	})
}

// The same process joins again, because its stream broke or while it is still open. The
// log lists the process once, and the newest stream counts.
func TestJoinTwice(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.joined(a)
		c := s.further(a)
		c.exited = b.exited
		c.join()
		if all := s.proposals(); len(all) != 0 {
			t.Fatalf("asked for %v", all)
		}
		if r := c.attached(); r.GetReason() != api.Reason_REASON_OK {
			t.Fatalf("told %v", r)
		}
		if b.ended() != api.Reason_REASON_SUPERSEDED {
			t.Error("the older stream goes on")
		}
		b.exit() // this also ends c, which is the same process
		if all := s.proposals(); len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
	})
}

// The opener dies before a join is answered. Either the joined process keeps the session
// alive, or its join is refused. In both cases, the process is told what is true.
func TestJoinRacesTheOpenersDeath(t *testing.T) {
	for name, tt := range map[string]struct {
		result *command.Result
		want   api.Reason
	}{
		"the join was first":  {&command.Result{}, api.Reason_REASON_OK},
		"the death was first": {&command.Result{Code: command.Code_CODE_NO_SESSION}, api.Reason_REASON_SESSION_ENDED},
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				b := s.further(a).join()
				join := s.proposal()
				a.exit()
				if all := s.proposals(); len(leaves(all)) != 1 {
					t.Fatalf("asked for %v", all)
				}
				s.applied(join, tt.result)
				if r := b.attached(); r.GetReason() != tt.want {
					t.Fatalf("told %v", r)
				}
			})
		})
	}
}

// After a restart of the agent, the log may list processes that never join again, and
// that nobody watches. The agent gets a list of them, and has the log remove those that
// it finds dead. A process that joins again counts like any other.
func TestStrays(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b, resume := s.resumes(a)
		if len(s.h.Unwatched()) != 0 {
			t.Fatal("unwatched processes before the resume's answer")
		}
		s.applied(resume, listing(76, 77, 78))
		b.list(10)
		s.settle()
		unwatched := s.h.Unwatched()
		if len(unwatched) != 2 || unwatched[0].Session != a.id || unwatched[0].Process.Id != 77 {
			t.Fatalf("unwatched: %v", unwatched)
		}
		s.h.RemoveUnwatched(unwatched[0])
		if ids := leaves(s.proposals()); len(ids) != 1 || ids[0] != 77 || len(s.h.Unwatched()) != 1 {
			t.Fatalf("struck off: %v", ids)
		}
		b.exit()
		if ids := leaves(s.proposals()); len(ids) != 1 || ids[0] != 76 {
			t.Fatalf("struck off: %v", ids)
		}
	})
}

// An opener dies while its resume is on its way. The answer says under which id the log
// lists it, and so which process has to be removed.
func TestDeathDuringAResume(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b, resume := s.resumes(a)
		b.exit()
		if all := s.proposals(); len(all) != 0 {
			t.Fatalf("asked for %v", all)
		}
		s.applied(resume, listing(76))
		if ids := leaves(s.proposals()); len(ids) != 1 || ids[0] != 76 {
			t.Fatalf("left: %v", ids)
		}
	})
}

// After a restart of its agent, an opener resumes, and dies before it has sent its list.
// Other processes keep the session alive, but it expires while there is no link. The
// agent learns this over the next link.
func TestExpiredBeforeItsList(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b, resume := s.resumes(a)
		s.applied(resume, listing(76, 77))
		b.exit()
		s.applied(s.proposal(), &command.Result{})
		s.relink()
		s.h.Tick()
		for _, p := range s.proposals() {
			s.applied(p, &command.Result{Code: command.Code_CODE_NO_SESSION})
		}
		if sessions, _, _ := s.h.Count(); sessions != 0 {
			t.Error("it is kept for ever")
		}
	})
}

// If a process has joined and is watched, it is not unwatched when its opener resumes.
func TestWatchedAreNoStrays(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		join := s.further(a).join()
		p := s.proposal()
		s.applied(p, &command.Result{})
		join.heard()
		a.Close()
		b := s.connect(a)
		b.resume(2, s.now()+usualTTL)
		s.applied(s.proposal(), &command.Result{
			Attachment: 3, Incarnation: 7, TtlNanos: uint64(usualTTL), Processes: []*command.Process{{Id: 1}, p.Command.GetJoin().Process},
		})
		if unwatched := s.h.Unwatched(); len(unwatched) != 0 {
			t.Fatalf("unwatched: %v", unwatched)
		}
	})
}

// After a restart of the agent, a process joins that the kernel cannot tell from others.
// When it dies, the agent only removes it, as it does with any process: the log decides
// whether it was the last.
func TestDeathOfANamelessOne(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.resumed(a)
		c := s.further(b)
		c.nameless = true
		c.join()
		join := s.proposal()
		s.applied(join, &command.Result{})
		b.exit()
		s.frames()
		c.exit()
		all := s.proposals()
		if ids := leaves(all); len(ids) != 1 || ids[0] != join.Command.GetJoin().Process.Id {
			t.Fatalf("asked for %v", all)
		}
	})
}

// Before a session is resumed here, it may have been attached to another agent, without
// this agent hearing of it. A process that joined there counts too.
func TestDeathAfterAResume(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.Close()
		b := s.connect(a)
		b.resume(2, s.now()+usualTTL)
		s.attached(b, s.proposal(), 3)
		b.list(10)
		s.settle()
		b.exit()
		if all := s.proposals(); len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
	})
}

// If neither the kernel nor a key tells the process from others, the end of its stream counts
// as its exit. The application is told so.
func TestStreamBoundSession(t *testing.T) {
	for name, key := range map[string][]byte{"no key": nil, "a short key": []byte("short")} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.unseen(key)
				a.open(1, usualTTL)
				s.attached(a, s.proposal(), 1)
				if r := a.attached(); !r.GetStreamBound() {
					t.Fatalf("told %v", r)
				}
				b := s.unseen(key)
				b.resume(2, 0)
				if r := b.attached(); r.GetReason() != api.Reason_REASON_DENIED {
					t.Fatalf("a resume was told %v", r)
				}
				if all := s.proposals(); len(all) != 0 {
					t.Fatalf("asked for %v", all)
				}
				a.Close()
				if all := s.proposals(); len(leaves(all)) != 1 {
					t.Fatalf("asked for %v", all)
				}
				if f := s.beat(); len(f.Except) != 1 {
					t.Error("vouched for")
				}
			})
		})
	}
}

// An agent can break the stream of a stopped process, and the process does not notice. So its holds
// stay its own until the holder deadline, and no longer.
func TestStreamBoundHoldLastsToV(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.further(&app{id: ID{1}})
		a.nameless = true
		a.open(1, usualTTL)
		s.attached(a, s.proposal(), 1)
		s.holds(a, 2, "x", 5)
		v := s.now() + 9800*time.Millisecond
		s.pass(time.Second)
		a.Close()
		if all := s.proposals(); len(leaves(all)) != 0 {
			t.Fatalf("ended %v before its deadline: %v", v-s.now(), all)
		}
		for s.now() < v {
			f := s.beat()
			if len(f.Except) != 1 {
				t.Fatal("vouched for")
			}
			s.confirmed(f)
			if all := s.proposals(); len(leaves(all)) != 0 {
				t.Fatalf("ended %v before its deadline: %v", v-s.now(), all)
			}
			s.pass(min(v-s.now(), s.h.Tick()))
		}
		s.h.Tick()
		if all := s.proposals(); len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
	})
	t.Run("unless its death is seen", func(t *testing.T) {
		holdersSide(t, func(t *testing.T, s *side) {
			a := s.further(&app{id: ID{1}})
			a.nameless = true
			a.open(1, usualTTL)
			s.attached(a, s.proposal(), 1)
			s.holds(a, 2, "x", 5)
			a.Close()
			a.exit()
			if all := s.proposals(); len(leaves(all)) != 1 {
				t.Fatalf("asked for %v", all)
			}
		})
	})
}

// A join was refused because of load, and the Leave of the same process was applied
// first. The Leave found no such process, so it is sent again after the join.
func TestLeaveOutlastsARefusedJoin(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.further(a).join()
		join := s.proposal()
		b.exit()
		leave := s.proposal()
		s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
			Id: join.Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL,
		}}})
		s.applied(leave, &command.Result{Code: command.Code_CODE_NO_PROCESS})
		s.h.Tick()
		var left []uint64
		for _, p := range s.proposals() {
			switch {
			case p.Command.GetJoin() != nil:
				s.applied(p, &command.Result{})
			case p.Command.GetLeave() != nil:
				left = append(left, p.Command.GetLeave().Process)
			}
		}
		if len(left) != 1 || left[0] != join.Command.GetJoin().Process.Id {
			t.Fatalf("left: %v, joined: %v", left, join.Command.GetJoin().Process.Id)
		}
	})
}

// When an agent stops, it ends no session, not even one that is bound to its stream.
func TestStoppingEndsNothing(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.unseen(nil)
		a.open(1, usualTTL)
		s.attached(a, s.proposal(), 1)
		s.h.Close()
		if all := s.proposals(); len(all) != 0 {
			t.Fatalf("asked for %v", all)
		}
	})
}

// With lease_on_exit, every process that dies is removed from the list, as usual. Only
// the log knows that the lease goes on after the last one.
func TestLeaseOnExitOfManyProcesses(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.ttl = usualTTL
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Open{Open: &api.Open{
			Session: a.id[:], Secret: secret, Seq: 1, TtlNanos: uint64(usualTTL), LeaseOnExit: true,
		}}})
		s.attached(a, s.proposal(), 1)
		b := s.joined(a)
		a.exit()
		if all := s.proposals(); len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
		b.exit()
		if all := s.proposals(); len(leaves(all)) != 1 {
			t.Fatalf("asked for %v", all)
		}
		if f := s.beat(); len(f.Except) != 1 {
			t.Error("vouched for")
		}
	})
}

// On the stream of a joined process, the agent accepts only heartbeats.
func TestJoinedStreamTakesBeatsOnly(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.joined(a)
		b.acquire(2, "x")
		if all := s.proposals(); len(all) != 0 {
			t.Fatalf("asked for %v", all)
		}
		if !isClosed(b.closed) {
			t.Error("the stream goes on")
		}
	})
}

// Applications are told whether a leader is reached: on every change, and if there is
// none, as the first message on a new stream, before the answer to their open.
func TestReachIsTold(t *testing.T) {
	reaches := func(a *app) (out []api.Reason) {
		for _, r := range a.heard() {
			if r.GetReach() != nil {
				out = append(out, r.GetReach().Reason)
			}
		}
		return out
	}
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		b := s.joined(a)
		s.h.SetReach(api.Reason_REASON_NO_QUORUM)
		s.h.SetReach(api.Reason_REASON_NO_QUORUM)
		for _, x := range []*app{a, b} {
			if got := reaches(x); len(got) != 1 || got[0] != api.Reason_REASON_NO_QUORUM {
				t.Fatalf("told %v", got)
			}
		}
		c := s.connect(nil)
		c.id = ID{2}
		c.open(1, usualTTL)
		if got := c.heard(); len(got) != 1 || got[0].GetReach().GetReason() != api.Reason_REASON_NO_QUORUM {
			t.Fatalf("told %v", got)
		}
		s.h.SetReach(api.Reason_REASON_OK)
		if got := reaches(c); len(got) != 1 || got[0] != api.Reason_REASON_OK || s.h.Reach() != api.Reason_REASON_OK {
			t.Fatalf("told %v", got)
		}
	})
}

// Without sessions, an agent sends few heartbeats. Even so, it does not wait long before
// it looks for another leader.
func TestIdleAgentIsSoonStale(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.confirmed(s.beat())
		s.beat()
		if wait := s.h.Tick(); wait < time.Second {
			t.Errorf("an idle agent ticks again after %v", wait)
		}
		s.pass(time.Second)
		if s.h.LeaderSilent() {
			t.Error("stale after a second")
		}
		s.pass(time.Millisecond)
		if !s.h.LeaderSilent() || s.h.SilentThirds() != 1 {
			t.Error("not stale after more than a second")
		}
	})
}
