package session

import (
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// unlogged has the leader's refusals of a tenant's command, by the reason that applications get.
var unlogged = map[api.Reason]*command.Result{
	api.Reason_REASON_DENIED:       {Code: command.Code_CODE_DENIED, Detail: "why"},
	api.Reason_REASON_RATE_LIMITED: {Code: command.Code_CODE_RATE_LIMITED, Detail: "why"},
	api.Reason_REASON_LIMIT:        {Code: command.Code_CODE_LIMIT, Limit: command.Limit_LIMIT_TENANT_MEMORY, Detail: "why"},
}

func lastHeard(a *app) *api.SessionResponse {
	if all := a.heard(); len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

func TestApplicationsHearTheLeadersRefusals(t *testing.T) {
	for why, refusal := range unlogged {
		holdersSide(t, func(t *testing.T, s *side) {
			a := s.connect(nil)
			a.open(1, usualTTL)
			s.applied(s.proposal(), refusal)
			if got := lastHeard(a).GetAttached(); got.GetReason() != why || got.Detail != "why" || len(s.beat().Except) > 0 {
				t.Errorf("open: got %v, want %v and no trace of the session", got, why)
			}
			a = s.opened(usualTTL)
			a.acquire(2, "x")
			s.applied(s.proposal(), refusal)
			if got := lastHeard(a).GetAnswer(); got.GetReason() != why || got.Detail != "why" {
				t.Errorf("acquire: got %v, want %v", got, why)
			}
		})
	}
}

func TestRefusalsCostNoLock(t *testing.T) {
	release := func(seq uint64) func(*side, *app) *app {
		return func(_ *side, a *app) *app {
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: seq, Hold: 3, Token: 6}}})
			return a
		}
	}
	for name, propose := range map[string]func(*side, *app) *app{
		"reconcile": func(s *side, a *app) *app { s.relink(); return a },
		"resume":    func(s *side, a *app) *app { a = s.connect(a); a.resume(4, s.now()+usualTTL/2); return a },
		"release":   release(4), "release without a sequence": release(0),
	} {
		for why, refusal := range unlogged {
			holdersSide(t, func(t *testing.T, s *side) {
				a := s.opened(usualTTL)
				s.holds(a, 2, "x", 5)
				s.holds(a, 3, "y", 6)
				a = propose(s, a)
				s.applied(s.proposal(), refusal)
				s.h.Tick()
				if _, holds, _ := s.h.Count(); holds == 0 || len(a.heard()) > 0 || len(s.proposals()) == 0 {
					t.Errorf("%s, %v: %d holds; want silence and a retry", name, why, holds)
				}
			})
		}
	}
}

// The first attempt may have been granted, and nobody would release that hold.
func TestARefusedRetryIsReconciled(t *testing.T) {
	for why, refusal := range unlogged {
		holdersSide(t, func(t *testing.T, s *side) {
			a := s.opened(usualTTL)
			a.acquire(2, "x")
			s.relink()
			s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
			s.applied(s.proposal(), refusal)
			s.h.Tick()
			named, goesOn := s.proposal().Command.GetReconcile().GetNamed(), why == api.Reason_REASON_RATE_LIMITED
			if told := lastHeard(a).GetAnswer(); (len(named) == 1) != goesOn || (told == nil) != goesOn {
				t.Errorf("%v: the reconcile names %v, and the application heard %v", why, named, told)
			}
		})
	}
}

func TestARefusedSidecarBeginsNothingAndKeepsItsLocks(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		holder := s.opened(usualTTL)
		s.holds(holder, 2, "x", 5)
		s.h.LinkDown()
		early, late := s.connect(nil), s.connect(nil)
		early.id, late.id = ID{2}, ID{3}
		early.open(1, usualTTL)
		s.h.SetRefusal(api.Reason_REASON_DENIED, "wrong token")
		late.open(1, usualTTL)
		holder.acquire(3, "y")
		for _, got := range []interface {
			GetReason() api.Reason
			GetDetail() string
		}{lastHeard(early).GetAttached(), lastHeard(late).GetAttached(), lastHeard(holder).GetAnswer()} {
			if got.GetReason() != api.Reason_REASON_DENIED || got.GetDetail() != "wrong token" {
				t.Errorf("got %v", got)
			}
		}
		s.h.SetRefusal(api.Reason_REASON_NO_LEADER, "")
		holder.acquire(4, "y")
		if sessions, holds, _ := s.h.Count(); sessions != 1 || holds != 1 || lastHeard(holder).GetAnswer() != nil {
			t.Errorf("afterwards: %d sessions, %d holds, or still a refusal", sessions, holds)
		}
	})
}

func TestAnEarlyOpenGetsTheSidecarsName(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.h.LinkDown()
		s.connect(nil).open(1, usualTTL)
		s.h.SetAgent("shop/pod")
		s.relink()
		if open := s.proposal().Command.GetOpen(); open.Agent.Name != "shop/pod" || open.Identity != "uid:1@shop/pod" {
			t.Errorf("got %v", open)
		}
	})
}

func TestLongTTLsMakeATenantsHeartbeatsRarer(t *testing.T) {
	for _, c := range []struct {
		tenant bool
		ttls   []time.Duration
		every  time.Duration
	}{
		{true, nil, idleTTL / 9},
		{true, []time.Duration{27 * time.Second}, 3 * time.Second},
		{true, []time.Duration{time.Hour}, tenantTTLMax / 9},
		{true, []time.Duration{time.Hour, 9 * time.Second}, time.Second},
		{false, []time.Duration{time.Hour}, idleTTL / 9},
	} {
		holdersSide(t, func(t *testing.T, s *side) {
			s.h.cfg.Tenant = c.tenant
			for i, ttl := range c.ttls {
				a := s.connect(&app{id: ID{byte(1 + i)}, exited: make(chan struct{})})
				a.open(1, ttl)
				s.attached(a, s.proposal(), uint64(1+i))
			}
			s.confirmed(s.beat())
			for beats, pause := range []time.Duration{c.every - 1, 1} {
				s.pass(pause)
				if s.h.Tick(); len(s.frames()) != beats {
					t.Errorf("%+v: want %d heartbeats after another %v", c, beats, pause)
				}
			}
		})
	}
}
