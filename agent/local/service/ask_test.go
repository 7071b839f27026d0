package service

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

var someSession = []byte("0123456789abcdef")

// lockOf returns a lock with holders of these tokens.
func lockOf(mode command.Mode, tokens ...uint64) *linkpb.LockInfo {
	l := &linkpb.LockInfo{Lock: "x", Holders: uint64(len(tokens))}
	for i, token := range tokens {
		h := &command.Holder{Session: someSession, Owner: "o", Agent: "a", Token: token, Mode: mode, Permit: uint32(i)}
		l.HeldBy = append(l.HeldBy, &linkpb.LockHolder{Holder: h})
	}
	if l.Holder = l.HeldBy[0].Holder; len(tokens) == 1 {
		l.HeldBy = nil
	}
	return l
}

// keptLock returns a lock that is kept for its minimum time, after a holder with token 5.
func keptLock() *linkpb.LockInfo {
	l := lockOf(0, 5)
	l.Holder.Session, l.KeptNanos = nil, 1
	return l
}

// Whoever may take a lock may ask its holder for it. The request names the holder's token, so it
// never reaches the next holder. The holder hears who asked.
func TestAskRelease(t *testing.T) {
	const permit = command.Mode_MODE_PERMIT
	for _, c := range []struct {
		name         string
		lock         *linkpb.LockInfo
		token, until uint64 // that the command names; both 0: there is no command
		answer       command.Code
		held         bool
	}{
		{"the holder", lockOf(0, 5), 5, 0, command.Code_CODE_OK, true},
		{"a holder that is gone", keptLock(), 0, 0, command.Code_CODE_OK, false},
		{"nobody", nil, 0, 0, command.Code_CODE_OK, false},
		{"all who share it", lockOf(command.Mode_MODE_SHARED, 5, 5), 5, 0, command.Code_CODE_OK, true},
		{"all who have a permit", lockOf(permit, 6, 5), 0, 6, command.Code_CODE_OK, true},
		{"it was released meanwhile", lockOf(0, 5), 5, 0, command.Code_CODE_STALE_TOKEN, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				a.lock, a.answer = c.lock, &command.Result{Code: c.answer}
				r, err := d.s.AskRelease(t.Context(), &api.AskReleaseRequest{Lock: "x", Why: "backup"})
				if err != nil || r.Held != c.held {
					t.Errorf("%v, %v", r, err)
				}
				if asks := len(a.proposed) == 1; asks != (c.token+c.until != 0) {
					t.Fatalf("proposed %v", a.proposed)
				} else if !asks {
					return
				}
				p := a.proposed[0].GetReclaim()
				if p.GetHow() != command.Reclaim_HOW_ASK || p.Lock != "x" || p.Token != c.token || p.Until != c.until || p.Reason != "backup" ||
					p.By != a.sessions.IdentityInLog("uid:7") {
					t.Errorf("proposed %v", p)
				}
			})
		})
	}
}

// A request to give a lock up, or to take it away, is refused before it reaches the cluster if
// its caller may not make it, or if it means nothing.
func TestRefusedReclaims(t *testing.T) {
	ask := func(lock, why string) func(*API) error {
		return func(s *API) error {
			_, err := s.AskRelease(context.Background(), &api.AskReleaseRequest{Lock: lock, Why: why})
			return err
		}
	}
	force := func(q *api.ForceReleaseRequest) func(*API) error {
		return func(s *API) error {
			_, err := s.ForceRelease(context.Background(), q)
			return err
		}
	}
	rules := func(s *API) { s.cfg.Policy = rulesOfTest{} }
	for _, c := range []struct {
		name   string
		call   func(*API) error
		change func(*API)
		code   codes.Code
		says   string
	}{
		{"ask for a lock that one may not take", ask("secret", ""), rules, codes.PermissionDenied, "forbid to take"},
		{"ask too often", ask("x", ""), func(s *API) { s.cfg.Policy = rulesOfTest{over: policy.Over{Text: "too many"}} }, codes.ResourceExhausted, "too many"},
		{"ask beside many requests", ask("x", ""), func(s *API) { s.cfg.Limiter = full{} }, codes.ResourceExhausted, "uid:7"},
		{"ask as nobody", ask("x", ""), func(s *API) { s.cfg.Identity = nil }, codes.Internal, "cannot identify"},
		{"ask for no lock", ask("", ""), rules, codes.InvalidArgument, "lock"},
		{"ask with a long text", ask("x", strings.Repeat("a", 1<<20)), rules, codes.InvalidArgument, "reason"},
		{"ask with a text that is not UTF-8", ask("x", "\xff"), rules, codes.InvalidArgument, "reason"},
		{"take away without a policy", force(&api.ForceReleaseRequest{Lock: "x"}), func(*API) {}, codes.PermissionDenied, "no policy"},
		{"take away what one may not", force(&api.ForceReleaseRequest{Lock: "secret"}), rules, codes.PermissionDenied, "forbid to force-release"},
		{"take away as nobody", force(&api.ForceReleaseRequest{Lock: "x"}), func(s *API) { rules(s); s.cfg.Identity = nil }, codes.Internal, "cannot identify"},
		{"take away with a long text", force(&api.ForceReleaseRequest{Lock: "x", Why: strings.Repeat("a", 1<<20)}), rules, codes.InvalidArgument, "reason"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				a.lock = lockOf(0, 5)
				c.change(d.s)
				if err := c.call(d.s); status.Code(err) != c.code || !strings.Contains(status.Convert(err).Message(), c.says) {
					t.Error(err)
				}
				if len(a.proposed) != 0 {
					t.Errorf("proposed %v", a.proposed)
				}
			})
		})
	}
}

// A token is good as long as its holder has the lock. A lock that is only kept for its minimum time
// has no holder.
func TestCheckToken(t *testing.T) {
	some := lockOf(command.Mode_MODE_PERMIT, 5, 6)
	some.HeldBy[0].Holder.Session, some.KeptNanos = nil, 1
	for _, c := range []struct {
		name  string
		lock  *linkpb.LockInfo
		token uint64
		good  bool
	}{
		{"it is held with it", lockOf(0, 5), 5, true},
		{"an older one", lockOf(0, 5), 4, false},
		{"none", lockOf(0, 5), 0, false},
		{"the lock is free", nil, 5, false},
		{"none, and the lock is free", nil, 0, false},
		{"a permit", lockOf(command.Mode_MODE_PERMIT, 5, 6), 6, true},
		{"the lock is kept", keptLock(), 5, false},
		{"the permit is kept", some, 5, false},
		{"another permit is kept", some, 6, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				a.lock = c.lock
				r, err := d.s.CheckToken(t.Context(), &api.CheckTokenRequest{Lock: "x", Token: c.token})
				if err != nil || r.Good != c.good {
					t.Errorf("%v, %v", r, err)
				}
				d.s.cfg.Policy = rulesOfTest{}
				if _, err := d.s.CheckToken(t.Context(), &api.CheckTokenRequest{Lock: "secret"}); status.Code(err) != codes.PermissionDenied {
					t.Errorf("a lock that the caller may not read: %v", err)
				}
				if _, err := d.s.CheckToken(t.Context(), &api.CheckTokenRequest{}); status.Code(err) != codes.InvalidArgument {
					t.Errorf("no lock: %v", err)
				}
			})
		})
	}
}
