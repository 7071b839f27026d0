package session

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// Whatever ends a hold, the audit log has one event for the beginning and one for the end.
func TestAudit(t *testing.T) {
	const ttl = 10 * time.Second
	ended := func(why command.EndReason) *linkpb.Notice {
		return &linkpb.Notice{Notice: &linkpb.Notice_Ended{Ended: why}}
	}
	end := &api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}}
	for _, c := range []struct {
		name   string
		script func(s *side, a *app) // the application holds lock x with token 5
		want   string
	}{
		{"released", func(s *side, a *app) {
			a.say(&api.SessionRequest{
				Trace:   &api.Trace{Traceparent: sampled},
				Request: &api.SessionRequest_Release{Release: &api.Release{Seq: 3, Hold: 2, Token: 5}},
			})
			s.applied(s.proposal(), &command.Result{})
		}, "released x 5 trace"},
		{"released after it got another token", func(s *side, a *app) {
			a.convert(2, 5, shared)
			s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{sharedStanding(6)}})
			a.release(3, 2, 6)
			s.applied(s.proposal(), &command.Result{})
		}, "released x 5"},
		{"released, and the session closed", func(s *side, a *app) {
			a.release(3, 2, 5)
			s.applied(s.proposal(), &command.Result{})
			a.say(end)
			s.applied(s.proposal(), &command.Result{})
		}, "released x 5"},
		{"given up, though it was granted", func(s *side, a *app) {
			a.cancel(2)
			s.applied(s.proposal(), &command.Result{})
		}, "released x 5"},
		{"the session closed, and the process exited at once", func(s *side, a *app) {
			a.say(end)
			close(a.exited)
			s.applied(s.proposals()[0], &command.Result{})
		}, "released x 5"},
		{"the process died", func(s *side, a *app) {
			close(a.exited)
			s.applied(s.proposal(), &command.Result{})
			s.notice(a, ended(command.EndReason_END_REASON_EXITED))
		}, "lost x 5 EXITED"},
		{"the process died, and no leader was there", func(s *side, a *app) {
			close(a.exited)
			s.frames()
			s.h.LinkDown()
			s.pass(ttl)
			s.h.Tick()
			s.relink()
			s.applied(s.proposals()[0], &command.Result{Code: command.Code_CODE_NO_SESSION})
		}, "lost x 5 EXITED"},
		{"not renewed", func(s *side, a *app) {
			s.pass(ttl)
			s.h.Tick()
			s.notice(a, ended(command.EndReason_END_REASON_EXPIRED))
		}, "lost x 5 EXPIRED"},
		{"not renewed, and the leader says it first", func(s *side, a *app) {
			s.pass(ttl)
			s.notice(a, ended(command.EndReason_END_REASON_EXPIRED))
		}, "lost x 5 EXPIRED"},
		{"not renewed, and the application says it first", func(s *side, a *app) {
			s.pass(ttl)
			a.say(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Hold: 2, Token: 5, Lost: true}}})
		}, "lost x 5 EXPIRED"},
		{"taken away by force", func(s *side, a *app) {
			revoked := heldStanding(2, "x", 5)
			revoked.Revoked = true
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: revoked}})
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Standing{Standing: goneStanding(2, command.Gone_GONE_REVOKED)}})
		}, "lost x 5 REVOKED"},
		{"forgotten by the cluster", func(s *side, a *app) {
			a.acquire(3, "y")
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_NO_SESSION})
		}, "lost x 5 UNKNOWN"},
		{"moved to another agent, where it goes on", func(s *side, a *app) {
			s.notice(a, &linkpb.Notice{Notice: &linkpb.Notice_Moved{Moved: true}})
		}, ""},
		{"an attempt while somebody else holds the lock", func(s *side, a *app) {
			a.acquire(3, "y")
			s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{goneStanding(3, command.Gone_GONE_REFUSED)}})
		}, ""},
		{"an invalid name", func(_ *side, a *app) { a.acquire(3, "y\n") }, `refused "y\n" 0 INVALID lock: must not contain control characters, but has U+000A`},
		{"a limit of the cluster", func(s *side, a *app) {
			a.acquire(3, "y")
			s.applied(s.proposal(), &command.Result{Standings: []*command.Standing{goneStanding(3, command.Gone_GONE_LIMIT)}})
		}, "refused y 0 LIMIT"},
		{"a limit of the agent", func(s *side, a *app) {
			s.h.cfg.Admit = func(string, string, int32) (time.Duration, bool) { return time.Second, false }
			a.acquire(3, "y")
		}, "refused y 0 RATE_LIMITED too many requests of this user; retry in 1s"},
		{"a session with another secret", func(s *side, _ *app) {
			b := s.connect(nil)
			b.say(&api.SessionRequest{Request: &api.SessionRequest_Open{Open: &api.Open{Session: b.id[:], Secret: make([]byte, 16), Seq: 1}}})
		}, "refused  0 DENIED wrong secret for this session"},
		{"a session that the cluster refuses", func(s *side, _ *app) {
			b := s.connect(nil)
			b.id = ID{2}
			b.open(1, ttl)
			s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_LIMIT, Detail: "too many"})
		}, "refused  0 LIMIT too many"},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				var got []string
				s.h.cfg.Audit = func(e audit.Event) {
					lock := e.Lock
					if strings.ContainsFunc(lock, func(r rune) bool { return r < ' ' }) {
						lock = fmt.Sprintf("%q", lock)
					}
					text := strings.TrimSpace(fmt.Sprintf("%s %s %d %s %s", e.What, lock, e.Token, e.Reason, e.Detail))
					if e.TraceID != "" {
						text += " trace"
					}
					if want := (audit.Caller{User: "uid:1", PID: 1, Command: "app"}); e.Caller != want {
						t.Errorf("%s by %+v", text, e.Caller)
					}
					got = append(got, text)
				}
				a := s.opened(ttl)
				a.acquireIn(sampled, 2, "x")
				s.applied(s.proposal(), held(2, "x", 5))
				c.script(s, a)
				s.frames() // wait until everything is done
				want := []string{"took x 5 trace"}
				if c.want != "" {
					want = append(want, c.want)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%q, want %q", got, want)
				}
			})
		})
	}
}
