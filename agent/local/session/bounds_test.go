package session

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// beliefs returns n entries for an application's list, with rising sequences that begin
// at from.
func beliefs(from, n int) (out []*api.Belief) {
	for i := range n {
		out = append(out, &api.Belief{Seq: uint64(from + i)})
	}
	return out
}

// All sessions of an agent share one link. Whatever one application lists or
// acknowledges, the agent never makes a command from it that the link could not carry.
func TestHostileListsBreakNoLink(t *testing.T) {
	for name, say := range map[string]func(*app){
		"a list too long": func(a *app) { a.list(0, beliefs(2, command.NamedMax+1)...) },
		"many lists": func(a *app) {
			a.list(0, beliefs(2, command.NamedMax)...)
			a.list(0, beliefs(2+command.NamedMax, 1)...)
		},
		"a sequence of 0": func(a *app) { a.list(0, &api.Belief{}) },
		"a name too long": func(a *app) {
			a.list(0, &api.Belief{Seq: 2, Lock: strings.Repeat("x", command.NameBytesMax+1)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				say(a)
				if !isClosed(a.closed) {
					t.Error("the stream goes on")
				}
				s.relink()
				for _, p := range s.proposals() {
					if complaint := command.Valid(p.Command); complaint != "" {
						t.Errorf("asked for what is invalid: %s", complaint)
					}
				}
			})
		})
	}
	t.Run("acknowledgements", func(t *testing.T) {
		holdersSide(t, func(t *testing.T, s *side) {
			a := s.opened(usualTTL)
			above := make([]uint64, command.SinglesMax+1)
			for i := range above {
				above[i] = uint64(i + 10)
			}
			a.say(&api.SessionRequest{AckMark: 1, AckAbove: above, Request: &api.SessionRequest_Acquire{
				Acquire: &api.Acquire{Seq: 2, Lock: "x"},
			}})
			p := s.proposal()
			if complaint := command.Valid(p.Command); complaint != "" || p.Command.GetAcquire() == nil {
				t.Errorf("asked for %T: %s", p.Command.Kind, complaint)
			}
		})
	})
}

// An application that asks for sessions that do not exist makes no heartbeat longer.
func TestUnknownSessionsAreNotForeign(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		for i := range 3 {
			a := s.connect(&app{id: ID{byte(i + 3)}, exited: make(chan struct{}), ttl: usualTTL})
			a.resume(1, s.now())
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_NO_SESSION})
		}
		if f := s.beat(); len(f.Except) != 0 {
			t.Errorf("%d are excepted", len(f.Except))
		}
	})
}

// If an application says nothing on a stream, the agent closes the stream.
func TestSilentStreamIsClosed(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		silent, speaks := s.connect(nil), s.opened(usualTTL)
		time.Sleep(firstTimeout)
		synctest.Wait()
		if isClosed(speaks.closed) {
			t.Error("who spoke was closed")
		}
		if !isClosed(silent.closed) {
			t.Error("who said nothing stays")
		}
	})
}

// After a restart of the agent, new sessions of a user do not keep out sessions of the
// same user from before. Otherwise these would lose their holds.
func TestOpensKeepNoResumeOut(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.h.mu.Lock()
		s.h.identities["uid:1"] = sessionsOfOneMax
		s.h.mu.Unlock()
		open := s.connect(nil)
		open.open(1, usualTTL)
		if all := open.heard(); len(all) == 0 || all[len(all)-1].GetAttached().GetReason() != api.Reason_REASON_LIMIT {
			t.Errorf("an open heard %v", all)
		}
		before := s.connect(&app{id: ID{2}, exited: make(chan struct{}), ttl: usualTTL})
		before.resume(1, s.now()+usualTTL)
		if all := s.proposals(); len(all) != 1 || all[0].Command.GetResume() == nil {
			t.Errorf("a resume was proposed as %v", all)
		}
	})
}

// deaf is an application that never reads.
type deaf struct{ *app }

func (d *deaf) Send(*api.SessionResponse) error {
	<-d.closed
	return errors.New("closed")
}

// deaf starts a deaf application, and attaches its session.
func (s *side) deaf() *deaf {
	d := &deaf{&app{s: s, id: ID{1}, exited: make(chan struct{}), in: make(chan *api.SessionRequest), closed: make(chan struct{})}}
	s.apps = append(s.apps, d.app)
	h := s.h
	s.served.Go(func() { _ = h.Serve(context.Background(), d, d.app) })
	d.open(1, usualTTL)
	s.attached(d.app, s.proposal(), 1)
	return d
}

// If an application never reads, its stream is closed before too many responses wait.
func TestUnreadResponsesAreBounded(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		d := s.deaf()
		for i := range streamQueueMax + 10 {
			select {
			// An acquire without a lock's name is invalid, and answered at once.
			case d.in <- &api.SessionRequest{Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{Seq: uint64(i + 2)}}}:
			case <-d.closed:
			}
			synctest.Wait()
		}
		if !isClosed(d.closed) {
			t.Error("the stream goes on")
		}
	})
}

// Responses count as the user's memory until they are written, or the stream ends.
func TestUnreadResponsesAreCounted(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		d := s.deaf()
		const responses = 100
		for i := range uint64(responses) {
			d.say(&api.SessionRequest{Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{Seq: i + 2}}})
		}
		if n := d.memory.Load(); n < responses*responseBytes {
			t.Errorf("%d bytes are counted for %d responses", n, responses)
		}
		d.Close()
		synctest.Wait()
		if n := d.memory.Load(); n != 0 {
			t.Errorf("%d bytes are counted after the end of the stream", n)
		}
	})
}

// The parts of a list count as the user's memory until the list is complete, or the stream ends.
func TestUnfinishedListIsCounted(t *testing.T) {
	for name, end := range map[string]func(*app){"complete": func(a *app) { a.list(200) }, "closed": (*app).Close} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.connect(nil)
				a.open(1, usualTTL)
				s.attached(a, s.proposal(), 1)
				a.say(&api.SessionRequest{Request: &api.SessionRequest_Reconcile{Reconcile: &api.Reconcile{Next: 200, Named: beliefs(2, 100), More: true}}})
				if n := a.memory.Load(); n < 100*beliefBytes {
					t.Errorf("%d bytes are counted for 100 locks", n)
				}
				end(a)
				synctest.Wait()
				if n, part := a.memory.Load(), s.h.sessions[a.id].listPart; n != 0 || part != nil {
					t.Errorf("%d bytes are still counted, and %d locks kept", n, len(part))
				}
			})
		})
	}
}

// After an outage, there may be very many holds to give back. The agent never sends more
// at once than the queue of its link takes. Otherwise that link would break, and the next
// one too.
func TestLinkIsNotFlooded(t *testing.T) {
	needs.Slow(t)
	t.Run("many sessions", func(t *testing.T) { linkIsNotFlooded(t, 5, command.WaitsAndHoldsMaxFirst) })
	t.Run("many locks", func(t *testing.T) { linkIsNotFlooded(t, 1, command.WaitsAndHoldsMax) })
}

func linkIsNotFlooded(t *testing.T, sessions, holds int) {
	holdersSide(t, func(t *testing.T, s *side) {
		for i := range sessions {
			a := s.connect(&app{id: ID{byte(i + 1)}, exited: make(chan struct{}), ttl: usualTTL})
			a.longLists = true
			a.open(1, usualTTL)
			s.attached(a, s.proposal(), uint64(i+1))
			list := beliefs(2, holds)
			for _, b := range list {
				b.Token = b.Seq
			}
			a.listLong(uint64(2+holds), list...)
			for _, p := range s.proposals() {
				s.applied(p, &command.Result{})
			}
		}
		s.pass(usualTTL)
		s.h.Tick()
		s.relink()
		for left := sessions * holds; left > 0; s.h.Tick() {
			asked := s.proposals()
			if len(asked) == 0 || len(asked) > inFlightMax+1+command.WaitsAndHoldsMaxFirst {
				t.Fatalf("%d proposals at once, with %d holds to give back", len(asked), left)
			}
			var answers []*link.Down
			for _, p := range asked {
				if p.Command.GetRelease() != nil {
					left--
				}
				answers = append(answers, &link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
					Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED, Result: &command.Result{Code: command.Code_CODE_OK}, Confirmed: true,
				}}})
			}
			s.down(answers...)
		}
	})
}

// Above the rate limit, opens and new acquires are refused, and their sequences can be
// used again. Repetitions, resumes and releases are not refused.
func TestRateOfAUser(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		full := false
		s.h.cfg.Admit = func(identity, _ string, _ int32) (time.Duration, bool) {
			if identity != "uid:1" {
				t.Errorf("asked of %q", identity)
			}
			return 1500 * time.Millisecond, !full
		}
		a := s.opened(usualTTL)
		s.holds(a, 2, "x", 1)
		full = true
		a.heard()
		a.acquire(3, "y")
		synctest.Wait()
		all := a.heard()
		if len(all) != 1 || all[0].GetAnswer().GetReason() != api.Reason_REASON_RATE_LIMITED || all[0].GetAnswer().Unknown {
			t.Fatalf("heard %v", all)
		}
		if p := s.proposals(); len(p) != 0 {
			t.Fatalf("proposed %v", p)
		}
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: 4, Hold: 2, Token: 1}}})
		if p := s.proposal(); p.Command.GetRelease() == nil {
			t.Errorf("proposed %v", p)
		}
		full = false
		a.acquire(3, "y") // the refusal did not use up the sequence
		if p := s.proposal(); p.Command.GetAcquire().GetLock() != "y" {
			t.Errorf("proposed %v", p)
		}
		full = true
		a.acquire(3, "y")
		if all := a.heard(); len(all) != 0 {
			t.Errorf("a repetition heard %v", all)
		}
		b := s.connect(nil)
		b.id[0]++
		b.open(1, usualTTL)
		synctest.Wait()
		if got := b.heard(); len(got) == 0 || got[len(got)-1].GetAttached().GetReason() != api.Reason_REASON_RATE_LIMITED {
			t.Errorf("an open heard %v", got)
		}
	})
}
