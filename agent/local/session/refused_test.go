package session

import (
	"testing"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// Both a resume and the application's list make the agent resend what is unanswered. If an upgrade
// went out twice, the second copy could be applied after the first was answered with HELD.
func TestRefusedUpgradeHasNoSecondCopy(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.convert(2, 5, exclusive)
		s.full(s.proposal())
		b := s.connect(a)
		b.resume(3, 0)
		s.attached(b, s.proposal(), 2)
		b.list(4, &api.Belief{Seq: 2, Lock: "x", Token: 5})
		b.convert(2, 5, exclusive)
		copies := s.conversions()
		if len(copies) != 1 {
			t.Fatalf("%d copies are in flight, want one", len(copies))
		}

		s.full(copies[0])
		s.pass(usualTTL / 5)
		s.h.Tick()
		if copies = s.conversions(); len(copies) != 1 {
			t.Fatalf("%d copies are in flight after a full queue, want one", len(copies))
		}
		s.applied(copies[0], &command.Result{Code: command.Code_CODE_HELD})
		if c := converted(t, b.heard()); c.Reason != api.Reason_REASON_HELD {
			t.Errorf("heard %v", c)
		}
	})
}

// Two reconciles in flight both report a request as unseen. Only the first may resend it.
func TestUnseenRequestIsResentOnce(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		s.relink()
		a.list(3, &api.Belief{Seq: 2, Lock: "x"})
		reconciles := s.proposals()
		if len(reconciles) != 2 {
			t.Fatalf("proposed %v, want two reconciles", reconciles)
		}
		for _, p := range reconciles {
			s.applied(p, &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
		}
		if c := s.proposal().Command; c.GetAcquire() == nil {
			t.Errorf("proposed %v, want the acquire", c)
		}
	})
}

// A cancel can have two copies in flight. Only the first answer counts.
func TestCancelThatWasSentTwiceIsAnsweredOnce(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 2, Lock: "x", State: command.Standing_STATE_WAITING}}})
		a.cancel(2)
		first := s.proposal()
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ending{Ending: true}})
		s.h.Tick()
		again := s.proposals()
		if len(again) != 2 || again[0].Command.GetCancel() == nil {
			t.Fatalf("proposed %v, want the cancel and a reconcile", again)
		}
		s.applied(first, &command.Result{})
		a.heard()
		s.applied(again[0], &command.Result{})
		if heard := a.heard(); len(heard) != 0 {
			t.Errorf("the second answer gave %v", heard)
		}
	})
}
