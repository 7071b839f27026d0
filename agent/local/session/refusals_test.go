package session

import (
	"slices"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// refusalStories has a way to be refused for each kind of request in session.proto, and what is counted then.
// The application shares lock x with sequence 2 and token 5. Kinds that are never refused have no script.
var refusalStories = map[string]struct {
	script func(*side, *app)
	want   string
}{
	"beat": {},
	"end":  {},
	"open": {func(s *side, _ *app) {
		b := s.connect(nil)
		b.id = ID{2}
		b.open(1, usualTTL)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT})
	}, "Session/Open LIMIT"},
	"resume": {func(s *side, a *app) { s.connect(a).resume(0, 0) }, "Session/Resume INVALID"},
	"join": {func(s *side, _ *app) {
		s.connect(nil).say(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{}}})
	}, "Session/Join INVALID"},
	"acquire": {func(_ *side, a *app) { a.acquire(3, "") }, "Session/Acquire INVALID"},
	"take": {func(s *side, a *app) {
		a.take(3, "y", &api.Terms{Mode: shared})
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_UNKNOWN_KIND})
	}, "Session/Acquire UNSUPPORTED"},
	"cancel": {func(s *side, a *app) {
		for target := uint64(3); len(s.h.cfg.Metrics.(*tally).refused) == 0; target++ {
			a.cancel(target)
		}
	}, "Session/Cancel LIMIT"},
	"release": {func(s *side, a *app) {
		a.release(3, 2, 4)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_STALE_TOKEN})
	}, "Session/Release STALE_TOKEN"},
	"set_ttl": {func(_ *side, a *app) { a.setTTL(3, 1) }, "Session/SetTTL INVALID"},
	"reconcile": {func(_ *side, a *app) {
		a.say(&api.SessionRequest{Request: &api.SessionRequest_Reconcile{Reconcile: &api.Reconcile{More: true, Named: make([]*api.Belief, 1<<20)}}})
	}, "Session/Reconcile INVALID"},
	"convert": {func(s *side, a *app) {
		a.convert(2, 5, exclusive)
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_HELD})
	}, "Session/Convert HELD"},
	"describe": {func(_ *side, a *app) { a.describe(9, 9, "") }, "Session/Describe NOT_HELD"},
	"set_minimum": {func(_ *side, a *app) {
		a.say(&api.SessionRequest{Request: &api.SessionRequest_SetMinimum{SetMinimum: &api.SetMinimum{Hold: 9}}})
	}, "Session/SetMinimum NOT_HELD"},
}

func TestEachKindOfRequestCountsItsRefusal(t *testing.T) {
	kinds := (&api.SessionRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("request").Fields()
	for i := range kinds.Len() {
		kind := string(kinds.Get(i).Name())
		story, ok := refusalStories[kind]
		if !ok {
			t.Errorf("%s has no row in refusalStories", kind)
		}
		if story.script == nil {
			continue
		}
		holdersSide(t, func(t *testing.T, s *side) {
			m := &tally{}
			s.h.cfg.Metrics = m
			story.script(s, s.shares())
			if !slices.Equal(m.refused, []string{story.want}) {
				t.Errorf("%s: counted %q, want %q", kind, m.refused, story.want)
			}
		})
	}
}
