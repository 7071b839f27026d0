package session

import (
	"slices"
	"testing"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// endings are the ways in which an application ends its session.
var endings = map[string]func(*app){
	"close": func(a *app) { a.say(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}}) },
	"exit":  func(a *app) { close(a.exited) },
}

func endsSession(p *linkpb.Propose) bool {
	return p.Command.GetEnd() != nil || p.Command.GetLeave() != nil
}

func (s *side) refuseForLoad(p *linkpb.Propose) {
	s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL}}})
}

// waitsWithMinimumTime returns an application whose request 2 is in a lock's queue.
func (s *side) waitsWithMinimumTime() *app {
	a := s.opened(usualTTL)
	a.take(2, "x", &api.Terms{LeastNanos: command.MinimumNanosMax})
	s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 2, Lock: "x", State: command.Standing_STATE_WAITING}}})
	a.heard()
	return a
}

// However a wait is abandoned, the session ends only after the cancel, which the leader's queue refuses twice.
func TestEndWaitsForCancels(t *testing.T) {
	for how, abandon := range map[string]func(*app){
		"cancelled":     func(a *app) { a.cancel(2) },
		"not listed":    func(a *app) { a.list(3) },
		"still waiting": func(*app) {},
	} {
		for name, end := range endings {
			t.Run(how+", "+name, func(t *testing.T) {
				holdersSide(t, func(t *testing.T, s *side) {
					a := s.waitsWithMinimumTime()
					abandon(a)
					end(a)
					for try := range 3 {
						all := s.proposals()
						if slices.ContainsFunc(all, endsSession) || len(all) == 0 || all[0].Command.GetCancel().GetTarget() != 2 {
							t.Fatalf("try %d: proposed %v, want the cancel and no end", try, all)
						}
						for _, p := range all {
							if p.Command.GetCancel() != nil && try < 2 {
								s.refuseForLoad(p)
							} else {
								s.applied(p, &command.Result{})
							}
						}
						if try < 2 {
							s.h.Tick()
						}
					}
					if p := s.proposal(); !endsSession(p) {
						t.Errorf("proposed %v, want the end", p)
					}
					answered := slices.ContainsFunc(a.heard(), func(r *api.SessionResponse) bool { return r.GetAnswer() != nil })
					if answered != (how == "cancelled") {
						t.Errorf("the application got an answer: %v", answered)
					}
				})
			})
		}
	}
}

// After a restart, only the application's list says that a wait was abandoned.
func TestEndWaitsForTheList(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.list(3)
		s.refuseForLoad(s.proposal())
		endings["close"](a)
		s.h.Tick()
		s.applied(s.proposal(), &command.Result{})
		if p := s.proposal(); !endsSession(p) {
			t.Errorf("proposed %v, want the end", p)
		}
	})
}

// The cluster refuses to cancel a request that it has never seen while too many answers are not
// acknowledged. An application that has left acknowledges nothing.
func TestEndPassesACancelOverTheLimit(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.cancel(2)
		endings["close"](a)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT})
		if p := s.proposal(); !endsSession(p) {
			t.Errorf("proposed %v, want the end", p)
		}
	})
}

// A hold that the application has used keeps its minimum time, and delays no end.
func TestEndCancelsNoUsedHold(t *testing.T) {
	for _, end := range endings {
		holdersSide(t, func(t *testing.T, s *side) {
			a := s.waitsWithMinimumTime()
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: heldStanding(2, "x", 5)}})
			end(a)
			if p := s.proposal(); !endsSession(p) {
				t.Errorf("proposed %v, want the end", p)
			}
		})
	}
}

// The application begins its work, and is paused before it has acknowledged the grant.
func TestLostHoldKeepsItsMinimumTime(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.take(2, "x", &api.Terms{LeastNanos: command.MinimumNanosMax})
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 2, Lock: "x", State: command.Standing_STATE_HELD, Token: 7}}})
		s.pass(usualTTL)
		s.h.Tick()
		s.refuseForLoad(s.proposal())
		s.h.Tick()
		all := s.proposals()
		if len(all) != 2 || len(all[0].Command.GetReconcile().GetNamed()) != 1 || all[1].Command.GetRelease().GetHold() != 2 {
			t.Errorf("proposed %v, want a reconcile that names the hold, and its release", all)
		}
	})
}

// The same, but the acquire was sent before the agent restarted, so the agent does not know its terms.
func TestLostHoldOfAListedAcquireKeepsItsMinimumTime(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a, resume := s.resumes(s.opened(usualTTL))
		s.attached(a, resume, 2)
		a.list(10, &api.Belief{Seq: 2, Lock: "x"})
		s.applied(s.proposal(), held(2, "x", 7))
		s.pass(usualTTL)
		s.h.Tick()
		s.refuseForLoad(s.proposal())
		s.h.Tick()
		all := s.proposals()
		if len(all) != 2 || len(all[0].Command.GetReconcile().GetNamed()) != 1 || all[1].Command.GetRelease().GetHold() != 2 {
			t.Errorf("proposed %v, want a reconcile that names the hold, and its release", all)
		}
	})
}
