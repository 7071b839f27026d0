package session

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// who is what the kernel and a client say about a process. All have the same user.
type who struct {
	pid          int32
	ticks, inode uint64
	key          string
	ancestors    []Ancestor
	// lookedUp, if not nil, is called while the ancestors are read.
	lookedUp func()
}

var (
	theJob   = who{pid: 10, ticks: 100}
	itsChild = who{pid: 12, ticks: 120, ancestors: []Ancestor{{11, 110}, {10, 100}, {1, 1}}}
)

// whoPeer is the Descendant of an app.
type whoPeer struct {
	*app
	is who
}

func (p whoPeer) Process() *command.Process {
	return &command.Process{Pid: p.is.pid, StartTicks: p.is.ticks, PidfdInode: p.is.inode, BootId: "boot"}
}

func (p whoPeer) Same(q Peer) bool { return identified(p) && q.(whoPeer).exited == p.exited }

func (p whoPeer) Ancestors() []Ancestor {
	if p.is.lookedUp != nil {
		p.is.lookedUp()
	}
	return p.is.ancestors
}

// connectAs gives a process a stream: for the session of an earlier stream, or for a new one if of is nil.
func (s *side) connectAs(w who, of *app) *app {
	a := &app{
		s: s, id: ID{byte(len(s.apps)), byte(s.h.cfg.Incarnation)}, exited: make(chan struct{}), key: []byte(w.key),
		in: make(chan *api.SessionRequest, 16), closed: make(chan struct{}),
	}
	if of != nil {
		a.id, a.exited, a.ttl, a.attachment = of.id, of.exited, of.ttl, of.attachment
	}
	s.apps = append(s.apps, a)
	h := s.h
	s.served.Go(func() { _ = h.Serve(context.Background(), a, whoPeer{a, w}) })
	return a
}

func (s *side) openedAs(w who) *app {
	s.t.Helper()
	a := s.connectAs(w, nil)
	a.open(1, usualTTL)
	s.attached(a, s.proposal(), 1)
	a.heard()
	return a
}

// holder returns a session of w that holds "old" with seq 2 and token 5.
func (s *side) holder(w who) *app {
	s.t.Helper()
	a := s.openedAs(w)
	s.holds(a, 2, "old", 5)
	return a
}

// waiter returns a session of w that waits for "old" with seq 2.
func (s *side) waiter(w who) *app {
	s.t.Helper()
	a := s.openedAs(w)
	a.acquire(2, "old")
	waits := &command.Standing{Seq: 2, State: command.Standing_STATE_WAITING, Lock: "old", Position: 1}
	s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{waits}})
	return a
}

func (s *side) grantWait(a *app) {
	s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: heldStanding(2, "old", 5)}})
}

func (s *side) releaseOld(a *app, seq uint64) {
	a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: seq, Hold: 2, Token: 5}}})
}

func (s *side) joinAs(w who, a *app) *app {
	j := s.connectAs(w, &app{id: a.id, exited: make(chan struct{})})
	join := &api.Join{Session: a.id[:], Secret: secret, ClockNanos: uint64(s.now())}
	j.say(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: join}})
	s.applied(s.proposal(), &command.Result{})
	return j
}

func (s *side) drain() {
	s.h.Leave()
	s.h.SetTurn(true)
}

// admitted makes a request, and reports whether it is sent to the leader. Otherwise it must get the drain's refusal.
func (s *side) admitted(a *app, request func()) bool {
	s.t.Helper()
	s.frames()
	a.heard()
	request()
	for _, r := range a.heard() {
		if r.GetAnswer().GetReason() == DrainReason && r.GetAnswer().GetCause() == api.Cause_CAUSE_DRAINED ||
			r.GetAttached().GetReason() == DrainReason && r.GetAttached().GetCause() == api.Cause_CAUSE_DRAINED {
			return false
		}
	}
	if !slices.ContainsFunc(s.proposals(), func(p *linkpb.Propose) bool {
		return p.Command.GetOpen() != nil || command.AcquireOf(p.Command) != nil
	}) {
		s.t.Fatal("the request was neither refused by the drain nor sent")
	}
	return true
}

func (s *side) getsLock(a *app, seq uint64) bool {
	s.t.Helper()
	return s.admitted(a, func() { a.acquire(seq, "new") })
}

func (s *side) getsSession(w who) bool {
	s.t.Helper()
	a := s.connectAs(w, nil)
	return s.admitted(a, func() { a.open(1, usualTTL) })
}

func (s *side) getsPlainLock(w who) bool {
	settled, ok := s.h.SparePlain(whoPeer{&app{}, w}, "plain", "me")
	if ok {
		settled()
	}
	return ok
}

// wantSpared checks all that the job with the session a, and its child, can ask for.
func (s *side) wantSpared(want bool, a *app, seq uint64) {
	s.t.Helper()
	got := []bool{s.getsSession(theJob), s.getsSession(itsChild), s.getsPlainLock(theJob), s.getsPlainLock(itsChild)}
	if a != nil {
		got = append(got, s.getsLock(a, seq))
	}
	if slices.Contains(got, !want) {
		s.t.Errorf("sessions of the job and its child, their plain locks, the job's lock: got %v, want %t", got, want)
	}
}

func TestWhomADrainSpares(t *testing.T) {
	const key, otherKey = "0123456789abcdef", "fedcba9876543210"
	for _, c := range []struct {
		name           string
		holder, caller who
		want           bool
	}{
		{"the same process", theJob, theJob, true},
		{"a grandchild", theJob, itsChild, true},
		{"a child of PID 1", who{pid: 1, ticks: 1}, itsChild, true},
		{"a sibling", theJob, who{pid: 13, ticks: 130, ancestors: []Ancestor{{1, 1}}}, false},
		{"the parent", itsChild, theJob, false},
		{"a reused PID", theJob, who{pid: 10, ticks: 200}, false},
		{"a child of a reused PID", theJob, who{pid: 12, ticks: 210, ancestors: []Ancestor{{10, 200}}}, false},
		{"hidden, the same pidfd", who{inode: 7}, who{inode: 7}, true},
		{"hidden, another pidfd", who{inode: 7}, who{inode: 8}, false},
		{"hidden, the same key", who{key: key}, who{key: key}, true},
		{"hidden, another key", who{key: key}, who{key: otherKey}, false},
		{"both are unknown", who{}, who{}, false},
		{"a PID without a start time", who{pid: 10}, who{pid: 10}, false},
		{"a start time without a PID", who{ticks: 100}, who{ticks: 100}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a, idle := s.holder(c.holder), s.openedAs(c.caller)
				s.drain()
				if !s.getsLock(a, 3) {
					t.Error("the holder's own session is refused")
				}
				take := &api.Take{Acquire: &api.Acquire{Seq: 3, Lock: "shared", Terms: &api.Terms{Mode: api.Mode_MODE_SHARED}}}
				got := []bool{
					s.getsSession(c.caller), s.getsLock(idle, 2),
					s.admitted(idle, func() { idle.say(&api.SessionRequest{Request: &api.SessionRequest_Take{Take: take}}) }),
				}
				if c.caller.key == "" { // a plain request has none
					got = append(got, s.getsPlainLock(c.caller))
				}
				if slices.Contains(got, !c.want) {
					t.Errorf("session, lock, shared lock, plain lock: got %v, want %t", got, c.want)
				}
			})
		})
	}
}

func TestExemptionEndsWithTheOlderLock(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(*side, *app)
		over bool // the session takes no more requests
	}{
		{name: "released", end: func(s *side, a *app) {
			s.releaseOld(a, 4)
			s.applied(s.proposal(), &command.Result{})
		}},
		{name: "being released", end: func(s *side, a *app) { s.releaseOld(a, 4) }},
		{name: "cancelled", end: func(_ *side, a *app) {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: 2}}})
		}},
		{name: "given up as lost", end: func(_ *side, a *app) {
			lost := &api.Release{Hold: 2, Token: 5, Lost: true}
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: lost}})
		}},
		{name: "revoked", end: func(s *side, a *app) {
			st := heldStanding(2, "old", 5)
			st.Revoked = true
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: st}})
		}},
		{name: "expired before the next tick", end: func(s *side, _ *app) { s.pass(usualTTL) }},
		{name: "closed", over: true, end: func(_ *side, a *app) {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}})
		}},
		{name: "exited", over: true, end: func(_ *side, a *app) {
			close(a.exited)
			synctest.Wait()
		}},
		{name: "moved to another agent", over: true, end: func(s *side, a *app) {
			a.acquire(4, "x")
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_SUPERSEDED})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdersSide(t, func(_ *testing.T, s *side) {
				a := s.holder(theJob)
				s.drain()
				s.holds(a, 3, "inner", 6)
				s.holds(s.openedAs(itsChild), 2, "nested", 7)
				s.h.SetTurn(true) // as at each poll
				if c.end(s, a); c.over {
					a = nil
				}
				s.wantSpared(false, a, 5)
			})
		})
	}
}

func TestOlderWaitSparesOnceItIsGranted(t *testing.T) {
	holdersSide(t, func(_ *testing.T, s *side) {
		a := s.waiter(theJob)
		s.drain()
		s.wantSpared(false, a, 3)
		s.grantWait(a)
		s.wantSpared(true, a, 4)
	})
}

func TestConvertedLockStaysOlder(t *testing.T) {
	holdersSide(t, func(_ *testing.T, s *side) {
		a := s.holder(theJob)
		s.drain()
		convert := &api.Convert{Hold: 2, Token: 5, Number: 1, Mode: api.Mode_MODE_SHARED}
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Convert{Convert: convert}})
		s.applied(s.proposal(), held(2, "old", 9))
		s.wantSpared(true, a, 3)
	})
}

// The runner of raftlock run joins its warden's session, and does so again after the agent's restart.
func TestProcessThatJoinedIsAHolder(t *testing.T) {
	for _, when := range []string{"before the drain", "during the drain"} {
		t.Run(when, func(t *testing.T) {
			holdersSide(t, func(_ *testing.T, s *side) {
				a := s.holder(who{pid: 20, ticks: 200})
				if when == "during the drain" {
					s.drain()
				}
				joined := s.joinAs(theJob, a)
				s.drain()
				s.wantSpared(true, nil, 0)
				close(joined.exited)
				synctest.Wait()
				s.wantSpared(false, nil, 0)
			})
		})
	}
}

func TestEachDrainHasItsOwnOlderLocks(t *testing.T) {
	for name, interrupt := range map[string]func(*Host){
		"cancelled":     (*Host).CancelDrain,
		"lost its turn": func(h *Host) { h.SetTurn(false) },
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(_ *testing.T, s *side) {
				a := s.holder(theJob)
				s.drain()
				s.holds(a, 3, "inner", 6)
				s.releaseOld(a, 4)
				s.wantSpared(false, a, 5)
				interrupt(s.h)
				s.drain()
				s.wantSpared(true, a, 6)
			})
		})
	}
}

// resumeAndList resumes the session of theJob on a new stream, and lists locks.
func (s *side) resumeAndList(a *app, seq uint64, named ...*api.Belief) *app {
	s.t.Helper()
	s.frames()
	a = s.connectAs(theJob, a)
	a.resume(seq, s.now()+usualTTL/2)
	s.attached(a, s.proposal(), a.attachment+1)
	a.list(seq+1, named...)
	var standings []*command.Standing
	for _, b := range named {
		standings = append(standings, heldStanding(b.Seq, b.Lock, b.Seq+3))
	}
	s.applied(s.reconcile(), &command.Result{Standings: standings})
	return a
}

func TestLockFromBeforeARestartIsOlder(t *testing.T) {
	for _, when := range []string{"before the drain", "during the drain"} {
		t.Run("listed "+when, func(t *testing.T) {
			holdersSide(t, func(_ *testing.T, s *side) {
				a := s.holder(theJob)
				s.restart(8)
				if when == "during the drain" {
					s.drain()
				}
				a = s.resumeAndList(a, 3, &api.Belief{Seq: 2, Lock: "old", Token: 5})
				s.drain()
				s.wantSpared(true, a, 4)
			})
		})
	}
}

// A client lists an acquire that it made while its stream was broken.
func TestReconnectMakesNoLockOlder(t *testing.T) {
	holdersSide(t, func(_ *testing.T, s *side) {
		a := s.holder(theJob)
		s.drain()
		a = s.resumeAndList(a, 4, &api.Belief{Seq: 2, Lock: "old", Token: 5}, &api.Belief{Seq: 3, Lock: "inner"})
		if !s.getsLock(a, 5) {
			t.Error("the holder is refused after its resume")
		}
		s.releaseOld(a, 6)
		s.wantSpared(false, a, 7)
	})
}

func TestResumingUntilTheListOrTheDeadline(t *testing.T) {
	for name, end := range map[string]func(*side, *app){
		"list":     func(_ *side, a *app) { a.list(4) },
		"deadline": func(s *side, _ *app) { s.pass(usualTTL) },
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.holder(theJob)
				s.restart(8)
				a = s.connectAs(theJob, a)
				a.resume(3, s.now()+usualTTL)
				if !s.h.Resuming() {
					t.Error("Resuming is false before the list")
				}
				if end(s, a); s.h.Resuming() {
					t.Error("Resuming is still true")
				}
			})
		})
	}
}

func TestNobodyIsSparedOnceTheAgentMayStop(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.waiter(theJob)
		s.drain()
		if !s.h.MayStop(0) {
			t.Fatal("a waiter keeps the agent from stopping")
		}
		s.grantWait(a)
		s.h.SetTurn(false)
		s.h.SetTurn(true)
		s.wantSpared(false, a, 3)
	})
}

// Between a drain's look at the holds and its answer, a wait is granted, and its job takes a plain lock and ends.
func TestAgentMayNotStopIfWorkHasJustBegun(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.waiter(theJob)
		s.drain()
		before := s.h.PlainSpared()
		s.grantWait(a)
		if s.h.MayStop(before) {
			t.Fatal("the agent may stop although a lock is held")
		}
		settled, _ := s.h.SparePlain(whoPeer{&app{}, itsChild}, "plain", "me")
		s.releaseOld(a, 3)
		s.applied(s.proposal(), &command.Result{})
		if got, want := s.h.Holds(), []Hold{{Lock: "plain", Identity: "me", DuringDrain: true}}; !slices.Equal(got, want) {
			t.Errorf("held: %+v, want %+v", got, want)
		}
		settled()
		if s.h.MayStop(before) {
			t.Error("the agent may stop although a plain lock was granted after the look")
		}
		if !s.h.MayStop(s.h.PlainSpared()) {
			t.Error("the agent may not stop after another look")
		}
	})
}

func TestHoldsSayWhichAreNew(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.holder(theJob)
		s.drain()
		s.holds(a, 3, "inner", 6)
		if got := s.h.Holds(); len(got) != 2 || got[0].Lock != "inner" || !got[0].DuringDrain || got[1].DuringDrain {
			t.Errorf("held: %+v", got)
		}
	})
}

func TestAncestorsAreReadOnlyIfNeededAndWithoutTheMutex(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		reads := 0
		count := func() {
			if reads++; !s.h.mu.TryLock() {
				t.Error("the ancestors are read under the mutex")
				return
			}
			s.h.mu.Unlock()
		}
		job, child := theJob, itsChild
		job.lookedUp, child.lookedUp = count, count
		a, b := s.holder(job), s.openedAs(child)
		s.getsLock(b, 2)
		s.drain()
		s.getsLock(a, 3)
		b.beat()
		if reads != 0 {
			t.Errorf("%d reads outside a drain, for a holder, or for a heartbeat", reads)
		}
		if !s.getsLock(b, 3) || !s.getsSession(child) || !s.getsPlainLock(child) || reads != 3 {
			t.Errorf("%d reads for three requests of a child, or one was refused", reads)
		}
	})
}

func TestChangeWhileAncestorsAreRead(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*side)
		want   bool
	}{
		{"the lock expires", func(s *side) { s.pass(usualTTL + time.Second) }, false},
		{"the drain is cancelled", func(s *side) { s.h.CancelDrain() }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				s.holder(theJob)
				s.drain()
				child := itsChild
				child.lookedUp = func() { c.change(s) }
				if got := s.getsSession(child); got != c.want {
					t.Errorf("the child gets a session: %t", got)
				}
			})
		})
	}
}
