package session

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// fillWindow sends acquires from seq on until one stays in the backlog. It returns the proposals of the
// others, and the number of that one.
func (s *side) fillWindow(a *app, seq uint64) (sent []*linkpb.Propose, unsent uint64) {
	for ; s.h.Backlog() == 0; seq++ {
		a.acquire(seq, fmt.Sprint("l", seq))
	}
	return s.proposals(), seq - 1
}

func (s *side) grant(p *linkpb.Propose) {
	s.applied(p, held(p.Command.Seq, p.Command.GetAcquire().Lock, p.Command.Seq))
}

func TestReleasesPassTheBacklog(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 1)
		sent, unsent := s.fillWindow(a, 3)
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: unsent + 1, Hold: 2, Token: 1}}})
		if p := s.proposal(); p.Command.GetRelease() == nil {
			t.Errorf("proposed %v", p)
		}
		s.grant(sent[0])
		if p := s.proposal(); p.Command.Seq != unsent || s.h.Backlog() != 0 {
			t.Errorf("proposed %v", p)
		}
	})
}

func TestAnUnsentAcquireIsCancelledWithoutACommand(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		sent, unsent := s.fillWindow(a, 2)
		for _, request := range []func(){func() { a.cancel(unsent) }, func() { a.acquire(unsent, "again") }} {
			request()
			if _, why := gone(a.heard(), unsent); why != api.Reason_REASON_CANCELLED {
				t.Errorf("answered with %v", why)
			}
		}
		s.grant(sent[0])
		if p := s.proposals(); len(p) != 0 {
			t.Errorf("proposed %v", p)
		}
	})
}

func TestAnAcquireInFlightIsCancelledInTheCluster(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		s.fillWindow(a, 2)
		a.cancel(2)
		if p := s.proposal(); p.Command.GetCancel().GetTarget() != 2 {
			t.Errorf("proposed %v", p)
		}
	})
}

// The agent's earlier run may have sent it, so it may hold the lock.
func TestAnAcquireFromBeforeAResumeIsCancelledInTheCluster(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		s.restart(8)
		a = s.connect(a)
		a.resume(3, s.now()+usualTTL)
		s.attached(a, s.proposal(), 2)
		a.list(4, &api.Belief{Seq: 2, Lock: "x"})
		s.proposals()
		a.cancel(2)
		if p := s.proposal(); p.Command.GetCancel().GetTarget() != 2 {
			t.Errorf("proposed %v", p)
		}
	})
}

func TestAcquiresPassOnlyWhileTheClusterCanKeepTheirAnswers(t *testing.T) {
	for name, acknowledges := range map[string]bool{"acknowledged": true, "not acknowledged": false} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				sent, oldest := s.fillWindow(a, 2)
				var answered []uint64
				for seq := oldest + 1; seq < oldest+command.AnswersMax; seq++ {
					a.acquire(seq, "gone")
					a.cancel(seq)
					answered = append(answered, seq)
				}
				newest, want := oldest+command.AnswersMax, oldest
				a.acquire(newest, "new")
				if acknowledges {
					a.say(&api.SessionRequest{AckMark: 1, AckAbove: answered})
					want = newest
				}
				s.grant(sent[0])
				if p := s.proposals(); p[0].Command.Seq != want || len(p[0].Command.AckAbove) != 0 {
					t.Errorf("proposed %v, want %d first", p, want)
				}
			})
		})
	}
}

// An SDK could not acknowledge its grant, so the cluster could take it for unused.
func TestAnAcquireWithAMinimumTimePassesOnlyNearTheMark(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		sent, oldest := s.fillWindow(a, 2)
		var answered []uint64
		for seq := oldest + 1; seq <= oldest+sdkAcksMax; seq++ {
			a.acquire(seq, "gone")
			if len(answered) < acknowledgedToOvertake-1 { // the others stay in the backlog
				a.cancel(seq)
				answered = append(answered, seq)
				a.heard()
			}
		}
		a.say(&api.SessionRequest{AckMark: 1, AckAbove: answered, Request: &api.SessionRequest_Take{Take: &api.Take{Acquire: &api.Acquire{
			Seq: oldest + sdkAcksMax + 1, Lock: "job", Terms: &api.Terms{LeastNanos: uint64(time.Hour)},
		}}}})
		s.grant(sent[0])
		if p := s.proposals(); p[0].Command.Seq != oldest {
			t.Errorf("proposed %v", p)
		}
	})
}

func TestReleasesDoNotPassAnAcquireUntilTheClusterRefusesIt(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		_, unsent := s.fillWindow(a, 2)
		for seq := unsent + 1; seq < command.AnswersMax; seq++ {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: seq, Hold: 2, Token: 1}}})
		}
		if !slices.ContainsFunc(s.proposals(), func(p *linkpb.Propose) bool { return p.Command.Seq == unsent }) {
			t.Error("the acquire still waits")
		}
	})
}

func TestLaterAcquiresWaitForOneThatFoundTheQueueFull(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: s.proposal().Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL}}})
		if next := s.h.Tick(); next > retryPause {
			t.Errorf("the next attempt would be in %v", next)
		}
		a.acquire(3, "x")
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
		if p := s.proposals(); len(p) != 2 || p[0].Command.Seq != 2 || p[1].Command.Seq != 3 {
			t.Errorf("proposed %v", p)
		}
	})
}

func TestManyAcknowledgementsAreSentOnceButAReconcileHasAll(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		var above []uint64
		for seq := range uint64(acksMany + 1) {
			above = append(above, 10+seq)
		}
		seq := uint64(1000)
		for _, step := range []struct{ acknowledged, want []uint64 }{
			{above[:5], nil}, {above[:acksMany], above[:acksMany]}, {nil, nil}, {above, above[acksMany:]},
		} {
			seq++
			a.say(&api.SessionRequest{AckMark: 1, AckAbove: step.acknowledged, Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{Seq: seq, Lock: "x"}}})
			if got := s.proposal().Command.AckAbove; !slices.Equal(got, step.want) {
				t.Errorf("request %d carries %v, want %v", seq, got, step.want)
			}
		}
		a.say(&api.SessionRequest{AckMark: 1})
		s.relink()
		if got := s.reconcile().Command.AckAbove; !slices.Equal(got, above) {
			t.Errorf("the reconcile carries %v", got)
		}
	})
}

func TestAnAcquireIsRepeatedAFewTimesIfTooManyAnswersAreUnacknowledged(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		for sent := 1; ; sent++ {
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT, Limit: command.Limit_LIMIT_ANSWERS})
			if heard := a.heard(); len(heard) > 0 {
				if sent != attemptsAtAnswersLimit || heard[0].GetAnswer().GetReason() != api.Reason_REASON_LIMIT {
					t.Errorf("after %d attempts: %v", sent, heard)
				}
				return
			}
			s.h.Tick()
			s.applied(s.reconcile(), &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
		}
	})
}

func TestAFullQueueRefusesATry(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{Seq: 2, Lock: "x", Try: true}}})
		s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: s.proposal().Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL}}})
		if heard := a.heard(); len(heard) != 1 || heard[0].GetAnswer().GetReason() != api.Reason_REASON_QUEUE_FULL {
			t.Errorf("heard %v", heard)
		}
	})
}

func TestTheRateLimitRefusesAnAcquireThatFoundTheQueueFullBefore(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.acquire(2, "x")
		s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: s.proposal().Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL}}})
		s.h.Tick()
		s.applied(s.reconcile(), &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_RATE_LIMITED})
		if heard := a.heard(); len(heard) != 1 || heard[0].GetAnswer().GetReason() != api.Reason_REASON_RATE_LIMITED {
			t.Errorf("heard %v", heard)
		}
	})
}
