package service

import (
	"context"
	"slices"
	"testing"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// reaching is an agent that reaches a leader, and may have a replica.
type reaching struct {
	*scripted
	replica bool
}

func (reaching) Reach() api.Reason  { return api.Reason_REASON_OK }
func (a reaching) HasReplica() bool { return a.replica }

// counting is a limiter that counts requests, and refuses those above its limit.
type counting struct {
	full
	limit, entered, left int
}

func (l *counting) Enter(string, string, int32) (leave func(), later time.Duration, reached string) {
	if l.entered++; l.entered > l.limit {
		return nil, time.Second, "the limit"
	}
	return func() { l.left++ }, 0, ""
}

// GetSeveral returns for each lock what a Get returns, or the reason why it is refused.
func TestGetSeveral(t *testing.T) {
	for _, stale := range []bool{false, true} {
		for _, replica := range []bool{false, true} {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				var refusals []string
				limiter := &counting{limit: 2}
				d.s.a, d.s.cfg.Policy, d.s.cfg.Limiter = reaching{a, replica}, rulesOfTest{}, limiter
				d.s.cfg.Audit = func(e audit.Event) { refusals = append(refusals, e.Lock+" "+e.Reason) }
				a.lock = lockOf(0, 5)
				r, err := d.s.Audited().GetSeveral(t.Context(), &api.GetSeveralRequest{Locks: []string{"x", "secret", "", "x", "x"}, Stale: stale})
				if err != nil || len(r.Results) != 5 {
					t.Fatalf("%v, %v", r, err)
				}
				if limiter.entered != 2 || limiter.left != 2 {
					t.Errorf("counted as %d requests, of which %d ended", limiter.entered, limiter.left)
				}
				limiter.limit = 3
				want, err := d.s.Get(t.Context(), &api.GetRequest{Lock: "x", Stale: stale})
				if err != nil {
					t.Fatal(err)
				}
				for i, code := range []codes.Code{codes.OK, codes.PermissionDenied, codes.InvalidArgument, codes.OK, codes.OK} {
					var why spb.Status
					got := r.Results[i]
					if err := proto.Unmarshal(got.Status, &why); err != nil || codes.Code(why.Code) != code || (code == codes.OK) != proto.Equal(got.Response, want) {
						t.Errorf("stale %v, replica %v: result %d is %v, want %v", stale, replica, i, got, code)
					}
				}
				if want := []string{"secret DENIED", " INVALID"}; !slices.Equal(refusals, want) {
					t.Errorf("audited %q, want %q", refusals, want)
				}
			})
		}
	}
}

func TestGetSeveralIsRefused(t *testing.T) {
	locks := func(n int) *api.GetSeveralRequest {
		return &api.GetSeveralRequest{Locks: slices.Repeat([]string{"x"}, n)}
	}
	for name, c := range map[string]struct {
		q      *api.GetSeveralRequest
		change func(*scripted, *API)
		code   codes.Code
	}{
		"too many locks": {locks(257), func(*scripted, *API) {}, codes.InvalidArgument},
		// A Get waits for a leader.
		"no leader":                {locks(1), func(a *scripted, s *API) { s.a = a }, codes.Unavailable},
		"no leader and no replica": {&api.GetSeveralRequest{Locks: []string{"x"}, Stale: true}, func(a *scripted, s *API) { s.a = a }, codes.Unavailable},
		"too many requests":        {locks(5), func(_ *scripted, s *API) { s.cfg.Limiter = &counting{limit: 1} }, codes.ResourceExhausted},
		"the link is silent":       {locks(2), func(a *scripted, s *API) { a.client.LinkDown() }, codes.Unavailable},
	} {
		t.Run(name, func(t *testing.T) {
			withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
				d.s.a = reaching{a, false}
				c.change(a, d.s)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if r, err := d.s.GetSeveral(ctx, c.q); status.Code(err) != c.code {
					t.Errorf("%v, %v", r, err)
				}
			})
		})
	}
}
