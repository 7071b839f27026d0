package session

import (
	"testing"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// The leader says that the session is about to end, and withdraws that. Meanwhile a lock is being
// converted. The application gets two answers, and cannot tell to which of its requests the second
// one belongs.
func TestConversionIsAnsweredOnce(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.convert(2, 5, exclusive)
		all := s.proposals()
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ending{Ending: true}})
		s.h.Tick()
		all = append(all, s.proposals()...)
		answers := 0
		for _, p := range all {
			s.applied(p, held(2, "x", 6))
		}
		for _, r := range a.heard() {
			if r.GetConverted() != nil {
				answers++
			}
		}
		if answers != 1 {
			t.Errorf("%d answers to one request", answers)
		}
	})
}

// An acquire is cancelled while there is no link. On the next link, the cancel has to come before
// the list, whose answer could report a hold that is about to end.
func TestCancelComesBeforeTheList(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		s.h.LinkDown()
		a.cancel(2)
		s.relink()
		for _, p := range s.proposals() {
			if command.PageOf(p.Command) != nil {
				t.Fatal("the list comes first")
			}
			if p.Command.GetCancel() != nil {
				return
			}
		}
	})
}

// The leader's queue can be full for a cancel, and have room for the list that follows it.
func TestListNamesAnAcquireUntilItsCancelIsApplied(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		s.holds(a, 3, "y", 6)
		a.cancel(2)
		s.relink()
		all := s.proposals()
		if named := command.PageOf(all[1].Command).GetNamed(); len(named) != 2 || named[0].Seq != 2 || named[1].Seq != 3 {
			t.Fatalf("the list names %v, want 2 and 3", named)
		}
		s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: all[0].Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL}}})
		s.applied(all[1], &command.Result{Standings: []*command.Standing{heldStanding(2, "x", 5), heldStanding(3, "y", 6)}})
		s.h.Tick()
		s.applied(s.proposals()[0], &command.Result{})
		if heard := a.heard(); len(heard) != 1 || heard[0].GetAnswer().GetReason() != api.Reason_REASON_CANCELLED {
			t.Errorf("heard %v, want only the answer to the cancel", heard)
		}
	})
}

// The second answer to one conversion makes the agent forget the next one. If the link breaks then,
// nobody asks for it again, and its caller waits for ever.
func TestLateAnswerEndsNoOtherConversion(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.convert(2, 5, exclusive)
		first := s.proposal()
		s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ending{Ending: true}})
		s.h.Tick()
		again := s.proposals()
		s.applied(first, held(2, "x", 6))
		a.convert(2, 6, shared)
		s.proposals()
		for _, p := range again {
			s.applied(p, held(2, "x", 6))
		}
		s.relink()
		if len(s.conversions()) == 0 {
			t.Error("the second conversion was never answered, and is not sent again")
		}
	})
}

// An upgrade is refused, and the stream breaks at that moment. The application repeats it, and then
// starts the next one. It must not take a second answer to the first one for the answer to the next.
func TestRepeatedConversionHasTheSameAnswer(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		upgrade := func(a *app, number uint64) {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Convert{Convert: &api.Convert{Hold: 2, Token: 5, Mode: exclusive, Number: number}}})
		}
		upgrade(a, 1)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_HELD})
		if c := converted(t, a.heard()); c.Reason != api.Reason_REASON_HELD || c.Number != 1 {
			t.Fatalf("heard %v", c)
		}

		b := s.connect(a)
		b.resume(3, 0)
		s.attached(b, s.proposal(), 2)
		s.proposals()
		b.list(4, &api.Belief{Seq: 2, Lock: "x", Token: 5})
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{sharedStanding(5)}})
		b.heard()
		upgrade(b, 1)
		if p := s.conversions(); len(p) != 0 {
			t.Errorf("asked again: %v", p)
		}
		if c := converted(t, b.heard()); c.Reason != api.Reason_REASON_HELD || c.Number != 1 || c.Standing.GetMode() != shared {
			t.Errorf("heard %v", c)
		}
		upgrade(b, 2)
		s.applied(s.proposal(), held(2, "x", 6))
		if c := converted(t, b.heard()); c.Reason != api.Reason_REASON_OK || c.Number != 2 || c.Standing.GetToken() != 6 {
			t.Errorf("heard %v", c)
		}
	})
}
