package session

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

const (
	exclusive = api.Mode_MODE_EXCLUSIVE
	shared    = api.Mode_MODE_SHARED
)

func (a *app) take(seq uint64, lock string, terms *api.Terms) {
	a.say(&api.SessionRequest{Request: &api.SessionRequest_Take{Take: &api.Take{Acquire: &api.Acquire{Seq: seq, Lock: lock, Terms: terms}}}})
}

func (a *app) convert(hold, token uint64, mode api.Mode) {
	a.say(&api.SessionRequest{Request: &api.SessionRequest_Convert{Convert: &api.Convert{Hold: hold, Token: token, Mode: mode}}})
}

func (a *app) describe(hold, token uint64, text string) {
	a.say(&api.SessionRequest{Request: &api.SessionRequest_Describe{Describe: &api.Describe{
		Hold: hold, Token: token, Metadata: map[string]string{"at": text},
	}}})
}

// sharedStanding says that the application holds lock x with sequence 2, and shares it.
func sharedStanding(token uint64) *command.Standing {
	st := heldStanding(2, "x", token)
	st.Mode = command.Mode_MODE_SHARED
	return st
}

// shares returns an application that holds lock x with sequence 2 and token 5, and shares it.
func (s *side) shares() *app {
	s.t.Helper()
	a := s.opened(usualTTL)
	a.take(2, "x", &api.Terms{Mode: shared})
	s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{sharedStanding(5)}})
	if all := a.heard(); len(all) != 1 || all[0].GetAnswer().GetStanding().GetMode() != shared {
		s.t.Fatalf("heard %v", all)
	}
	return a
}

// conversions returns the proposals that change a hold.
func (s *side) conversions() (out []*linkpb.Propose) {
	for _, p := range s.proposals() {
		if p.Command.GetConvert() != nil || p.Command.GetDescribe() != nil {
			out = append(out, p)
		}
	}
	return out
}

// converted returns the only answer to a change of a hold in all.
func converted(t *testing.T, all []*api.SessionResponse) *api.Converted {
	t.Helper()
	var out []*api.Converted
	for _, r := range all {
		if c := r.GetConverted(); c != nil {
			out = append(out, c)
		}
	}
	if len(out) != 1 {
		t.Fatalf("%d answers, want one: %v", len(out), all)
	}
	return out[0]
}

// A lock is taken with its terms, also if the link breaks before the answer. Terms that mean
// nothing are refused, and the cluster is not asked.
func TestTakeHasItsTerms(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.opened(usualTTL)
		a.take(2, "x", &api.Terms{Mode: api.Mode_MODE_PERMIT, Permits: 3, LeastNanos: uint64(time.Minute)})
		for range 2 {
			terms := s.proposal().Command.GetTake().GetTerms()
			if terms.GetMode() != command.Mode_MODE_PERMIT || terms.GetPermits() != 3 || terms.GetLeastNanos() != uint64(time.Minute) {
				t.Fatalf("asked with %v", terms)
			}
			s.relink()
			list := s.proposal()
			s.applied(list, &command.Result{Standings: []*command.Standing{{Seq: 2, State: command.Standing_STATE_UNSEEN}}})
		}
		s.proposal()
		a.heard()
		for i, terms := range []*api.Terms{{Mode: api.Mode_MODE_PERMIT}, {Mode: shared, LeastNanos: 1}, {Permits: 2}, {Mode: 9}} {
			a.take(uint64(3+i), "y", terms)
			if all := a.heard(); len(all) != 1 || all[0].GetAnswer().GetReason() != api.Reason_REASON_INVALID {
				t.Errorf("%v: heard %v", terms, all)
			}
		}
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Take{Take: &api.Take{}}})
		if all := a.heard(); len(all) != 1 || all[0].GetAnswer().GetReason() != api.Reason_REASON_INVALID {
			t.Errorf("an empty request: heard %v", all)
		}
		if p := s.proposals(); len(p) != 0 {
			t.Errorf("proposed %v", p)
		}
	})
}

// The cluster converts a hold, and the link breaks before the answer. The agent asks again on
// the next link, until there is an answer, and then no more. The application hears once of the
// new token, and does not lose the lock.
func TestConvertOverABrokenLink(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.convert(2, 5, exclusive)
		first := s.proposal().Command.GetConvert()
		s.relink()
		if all := a.heard(); len(all) != 0 {
			t.Fatalf("heard %v without an answer", all)
		}
		var again []*linkpb.Propose
		for _, p := range s.proposals() {
			if p.Command.GetReconcile() != nil {
				s.applied(p, held(2, "x", 6))
			} else {
				again = append(again, p)
			}
		}
		if len(again) != 1 || again[0].Command.GetConvert().GetToken() != first.Token || again[0].Command.GetConvert().GetMode() != first.Mode {
			t.Fatalf("asked %v, then %v", first, again)
		}
		a.convert(2, 5, exclusive) // the application asks again too: its stream broke
		if p := s.conversions(); len(p) != 0 {
			t.Errorf("asked twice on one link: %v", p)
		}
		s.applied(again[0], held(2, "x", 6))
		all := a.heard()
		c := converted(t, all)
		if st := c.Standing; c.Reason != api.Reason_REASON_OK || st.GetToken() != 6 || st.GetMode() != exclusive || st.GetState() != api.Standing_STATE_HELD {
			t.Errorf("heard %v", c)
		}
		if at, why := gone(all, 2); at >= 0 {
			t.Errorf("lost the lock: %v", why)
		}
		s.relink()
		if p := s.conversions(); len(p) != 0 {
			t.Errorf("asked again after the answer: %v", p)
		}

		// An application that did not hear the answer still names the former token.
		a.convert(2, 5, exclusive)
		if p := s.conversions(); len(p) != 1 || p[0].Command.GetConvert().GetToken() != 6 {
			t.Errorf("asked %v", p)
		}
	})
}

// If others share the lock, an upgrade is refused. The lock stays held as it was.
func TestRefusedUpgrade(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.convert(2, 5, exclusive)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_HELD, Holder: &command.Holder{Owner: "o", Token: 5}})
		c := converted(t, a.heard())
		if st := c.Standing; c.Reason != api.Reason_REASON_HELD || st.GetToken() != 5 || st.GetMode() != shared || st.GetState() != api.Standing_STATE_HELD {
			t.Errorf("heard %v", c)
		}
		s.relink()
		if p := s.conversions(); len(p) != 0 {
			t.Errorf("asked again: %v", p)
		}
	})
}

// Only one change of a hold can be under way, because an application need not number its changes.
// Another one is refused, and never answered with the outcome of the first.
func TestOneChangeAtATime(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.describe(2, 5, "here")
		p := s.proposal()
		for _, other := range []func(){
			func() { a.describe(2, 5, "there") },
			func() { a.convert(2, 5, exclusive) },
			func() { a.convert(2, 5, shared) },
		} {
			other()
			if c := converted(t, a.heard()); c.Reason != api.Reason_REASON_HELD {
				t.Errorf("heard %v", c)
			}
		}
		a.describe(2, 5, "here")
		if p := s.conversions(); len(p) != 0 {
			t.Errorf("asked for %v", p)
		}
		s.applied(p, &command.Result{Standings: []*command.Standing{sharedStanding(5)}})
		if c := converted(t, a.heard()); c.Reason != api.Reason_REASON_OK || c.Standing.GetMode() != shared {
			t.Errorf("heard %v", c)
		}
		a.convert(2, 5, exclusive)
		if p := s.conversions(); len(p) != 1 {
			t.Errorf("asked for %v", p)
		}
	})
}

// What the application does not hold cannot be changed, and the cluster is not asked.
func TestChangeOfWhatIsNotHeld(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		a.acquire(3, "y")
		s.proposal()
		for name, c := range map[string]struct {
			hold, token uint64
			mode        api.Mode
			want        api.Reason
		}{
			"an unknown sequence": {9, 5, exclusive, api.Reason_REASON_NOT_HELD},
			"another token":       {2, 4, exclusive, api.Reason_REASON_NOT_HELD},
			"no token":            {2, 0, exclusive, api.Reason_REASON_NOT_HELD},
			"a wait":              {3, 0, exclusive, api.Reason_REASON_NOT_HELD},
			"to a permit":         {2, 5, api.Mode_MODE_PERMIT, api.Reason_REASON_INVALID},
			"to nothing known":    {2, 5, 9, api.Reason_REASON_INVALID},
		} {
			a.convert(c.hold, c.token, c.mode)
			if got := converted(t, a.heard()); got.Reason != c.want || got.Hold != c.hold {
				t.Errorf("%s: heard %v", name, got)
			}
		}
		s.pass(usualTTL)
		s.h.Tick()
		a.heard()
		s.proposals()
		a.convert(2, 5, exclusive)
		if got := converted(t, a.heard()); got.Reason != api.Reason_REASON_NOT_HELD {
			t.Errorf("a lost lock: heard %v", got)
		}
		if p := s.conversions(); len(p) != 0 {
			t.Errorf("asked for %v", p)
		}
	})
}

// The holder hears who wants its lock and why, once for each request, and keeps the lock. After
// a reconnect it hears it again, because it may have missed it.
func TestAskedReachesTheHolder(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.shares()
		asked := func(why string) *command.Standing {
			st := sharedStanding(5)
			st.Asked, st.By, st.Reason = true, "uid:7@b", why
			return st
		}
		for _, why := range []string{"backup", "backup", "reboot"} {
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: asked(why)}})
		}
		var heard []string
		for _, r := range a.heard() {
			st := r.GetUpdate().GetStanding()
			if !st.GetAsked() || st.GetState() != api.Standing_STATE_HELD || st.GetToken() != 5 || st.GetMode() != shared || st.GetRevoked() || st.GetBy() != "uid:7@b" {
				t.Errorf("heard %v", r)
			}
			heard = append(heard, st.GetWhy())
		}
		if len(heard) != 2 || heard[0] != "backup" || heard[1] != "reboot" {
			t.Errorf("heard %q", heard)
		}

		b := s.connect(a)
		b.resume(3, 0)
		s.attached(b, s.proposal(), 2)
		s.proposals()
		b.heard()
		b.list(4, &api.Belief{Seq: 2, Lock: "x", Token: 5})
		s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{asked("reboot")}})
		again := false
		for _, r := range b.heard() {
			for _, st := range r.GetReconciled().GetStandings() {
				again = again || st.Asked && st.Why == "reboot" && st.State == api.Standing_STATE_HELD
			}
		}
		if !again {
			t.Error("after a reconnect, the holder does not know that it was asked")
		}
	})
}
