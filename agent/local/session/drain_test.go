package session

import (
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// An agent that is being drained takes nothing new from those who hold no lock. What exists goes on: a session is
// resumed, another process joins it, a wait becomes a hold, and a hold is released.
func TestDrainRefusesOnlyWhatIsNew(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 5)
		a.acquire(3, "y")
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 3, State: command.Standing_STATE_WAITING, Lock: "y", Position: 1}}})
		a.acquire(4, "w") // nobody answers it
		s.frames()
		a.heard()
		other := who{pid: 2, ticks: 2}
		idle := s.openedAs(other)
		s.h.Leave()
		s.h.SetTurn(true)
		if !s.beat().Leaving {
			t.Error("the leader is not told")
		}
		if got, want := s.h.Waiters(), []Waiter{{Lock: "y", Identity: "uid:1", PID: 1}}; !slices.Equal(got, want) {
			t.Errorf("waiting: %+v, want %+v", got, want)
		}

		idle.acquire(2, "z")
		if all := idle.heard(); len(all) != 1 || all[0].GetAnswer().GetReason() != api.Reason_REASON_QUEUE_FULL {
			t.Errorf("a new acquire: %v", all)
		}
		newcomer := s.connectAs(other, nil)
		newcomer.open(1, usualTTL)
		if all := newcomer.heard(); len(all) != 1 || all[0].GetAttached().GetReason() != api.Reason_REASON_QUEUE_FULL {
			t.Errorf("a new session: %v", all)
		}
		if all := s.proposals(); len(all) != 0 {
			t.Errorf("asked for %v", all)
		}

		joins := s.connect(&app{id: a.id, exited: make(chan struct{})})
		joins.say(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{Session: a.id[:], Secret: secret, ClockNanos: uint64(s.now())}}})
		s.applied(s.proposal(), &command.Result{})
		if all := joins.heard(); len(all) != 1 || all[0].GetAttached().GetReason() != api.Reason_REASON_OK {
			t.Errorf("another process of the session: %v", all)
		}
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: heldStanding(3, "y", 6)}})
		want := []Hold{{Lock: "w", Identity: "uid:1", PID: 1}, {Lock: "x", Token: 5, Identity: "uid:1", PID: 1}, {Lock: "y", Token: 6, Identity: "uid:1", PID: 1}}
		if got := s.h.Holds(); !slices.Equal(got, want) {
			t.Errorf("held: %+v, want %+v", got, want)
		}
		again := s.connect(a)
		again.resume(6, s.now()+usualTTL)
		if p := s.proposal(); p.Command.GetResume() == nil {
			t.Errorf("a resume is proposed as %v", p.Command)
		}

		s.h.CancelDrain()
		newcomer = s.connect(&app{id: ID{9}, exited: make(chan struct{})})
		newcomer.open(1, usualTTL)
		if p := s.proposal(); p.Command.GetOpen() == nil {
			t.Errorf("after the drain, an open is proposed as %v", p.Command)
		}
	})
}

// Two agents are drained at almost the same time. If the administrator of one was told that it can
// be stopped, its heartbeats put it first under every leader.
func TestAgentThatMayStopStaysFirst(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.h.Leave()
		s.h.SetTurn(true)
		if b := s.beat(); b.LeavingNanos >= uint64(stopPriority) {
			t.Errorf("leaving for %v before anybody was told", time.Duration(b.LeavingNanos))
		}
		s.h.MayStop(0)
		if b := s.beat(); b.LeavingNanos < uint64(stopPriority) {
			t.Errorf("leaving for %v only", time.Duration(b.LeavingNanos))
		}
		s.h.CancelDrain()
		s.h.Leave()
		s.h.SetTurn(true)
		if b := s.beat(); b.LeavingNanos >= uint64(stopPriority) {
			t.Error("a new drain counts as the earlier one")
		}
	})
}
