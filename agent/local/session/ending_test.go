package session

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// recorded returns a function that lists the audit events, metric labels and logged causes of the holds that
// end from now on.
func (s *side) recorded() func() string {
	var words []string
	log, metrics := s.logged(), &tally{}
	s.h.cfg.Metrics = metrics
	s.h.cfg.Audit = func(e audit.Event) {
		if e.What != audit.Took {
			words = append(words, e.Lock, e.What, e.Reason)
		}
	}
	return func() string {
		s.frames()
		for _, m := range regexp.MustCompile(`released (\w+)|"hold lost".* cause=(\w+)`).FindAllStringSubmatch(metrics.take()+"\n"+log.String(), -1) {
			words = append(words, m[1:]...)
		}
		return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
	}
}

func (a *app) giveUp(cause api.HoldEnd) {
	a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Hold: 2, Token: 7, Lost: true, Cause: cause}}})
}

func TestEndings(t *testing.T) {
	const released, lost = "x released released", "x lost EXPIRED lost "
	end := func(a *app, killed bool) {
		a.say(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{Killed: killed}}})
	}
	pastOutage := func(s *side, a *app) { s.live(5, a, false); s.live(1, a, true) }
	for _, c := range []struct {
		name, want string
		story      func(*side, *app)
	}{
		{"a maximum time after an outage", lost + "maximum_time", func(s *side, a *app) {
			pastOutage(s, a)
			a.giveUp(api.HoldEnd_HOLD_END_MAXIMUM_TIME)
		}},
		{"a client that names no cause gives up a good lease after an outage", lost + "unknown", func(s *side, a *app) {
			pastOutage(s, a)
			a.giveUp(api.HoldEnd_HOLD_END_UNSPECIFIED)
		}},
		{"a client that names no cause wakes up", lost + "process_silent", func(s *side, a *app) {
			s.live(9, nil, true)
			a.giveUp(api.HoldEnd_HOLD_END_UNSPECIFIED)
		}},
		{"an outage ends while the job is stopped", lost + "no_leader", func(s *side, a *app) {
			pastOutage(s, a)
			a.giveUp(api.HoldEnd_HOLD_END_NOT_RENEWED)
		}},
		{"a renewal overtakes the loss of a blocked client", lost + "process_silent", func(s *side, a *app) {
			s.live(7, nil, true)
			s.live(2, a, true)
			a.giveUp(api.HoldEnd_HOLD_END_NOT_RENEWED)
		}},
		{"a program exits at its deadline", lost + "no_leader", func(s *side, a *app) {
			s.live(8, a, false)
			s.pass(900 * time.Millisecond)
			close(a.exited)
		}},
		{"a release in a long outage", released, func(s *side, a *app) {
			a.release(3, 2, 7)
			s.live(10, a, false)
		}},
		{"a release whose answer is lost with the leader", released, func(s *side, a *app) {
			a.release(3, 2, 7)
			s.h.LinkDown()
			s.relink()
			s.applied(s.reconcile(), &command.Result{Standings: []*command.Standing{goneStanding(2, 0)}})
		}},
		{"a close in a long outage", "x released session_ended", func(s *side, a *app) {
			end(a, false)
			s.live(10, a, false)
		}},
		{"a close for a killed process", "x lost EXITED session_ended process_exited", func(_ *side, a *app) { end(a, true) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				records, a := s.recorded(), s.opened(9*time.Second)
				s.holds(a, 2, "x", 7)
				s.live(10, a, true)
				c.story(s, a)
				s.frames()
				s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Ended{Ended: command.EndReason_END_REASON_EXITED}})
				if got := records(); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

// The leader's account of a wait tells a holder that died from one that closed its client.
func TestACloseForAKilledProcessIsProposedAsAnExit(t *testing.T) {
	for killed, want := range map[bool]command.EndReason{false: command.EndReason_END_REASON_CLOSED, true: command.EndReason_END_REASON_EXITED} {
		holdersSide(t, func(t *testing.T, s *side) {
			a := s.opened(9 * time.Second)
			s.holds(a, 2, "x", 7)
			a.say(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{Killed: killed}}})
			if got := s.proposal().Command.GetEnd().GetReason(); got != want {
				t.Errorf("killed %v: got %v, want %v", killed, got, want)
			}
		})
	}
}

// After a restart, the holds x and y are gone from the cluster. The client has released x, and still uses y.
func TestEndingsOfHoldsThatAreGoneAfterARestart(t *testing.T) {
	release, setTTL := &command.Result{Code: command.Code_CODE_OK}, &command.Result{Code: command.Code_CODE_OK, TtlNanos: 9e9}
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(9 * time.Second)
		s.restart(8)
		records, a := s.recorded(), s.connect(a)
		a.resume(6, s.now()+5*time.Second)
		s.attached(a, s.proposal(), 2)
		a.list(7, &api.Belief{Seq: 2, Token: 7, Lock: "x", Ended: api.HoldEnd_HOLD_END_RELEASED}, &api.Belief{Seq: 3, Token: 8, Lock: "y"}, &api.Belief{Seq: 4}, &api.Belief{Seq: 5})
		s.applied(s.proposal(), &command.Result{
			Standings: []*command.Standing{goneStanding(2, 0), goneStanding(3, 0)},
			Answered:  []*command.Answered{{Seq: 4, Result: release}, {Seq: 5, Result: setTTL}},
		})
		if got, want := records(), "x released y lost UNKNOWN released lost unknown"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
