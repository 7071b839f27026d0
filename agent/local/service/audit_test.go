package service

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// full is a limiter that refuses everything but renewals.
type full struct{}

func (full) Enter(string, string, int32) (func(), time.Duration, string) {
	return nil, time.Second, "the limit"
}
func (full) Admit(string, string, int32) (time.Duration, bool) { return time.Second, false }
func (full) Renew(string, string, int32) (time.Duration, bool) { return 0, true }
func (full) Limits() string                                    { return "" }

// The audit log has one event for each request that is refused, with the reason that the
// caller gets.
func TestRefusalsAreAudited(t *testing.T) {
	var got []string
	s := New(&standIn{cluster: "c"}, Config{
		Log: slog.New(slog.DiscardHandler), Limiter: full{},
		Identity: func(context.Context) (string, bool) { return "uid:7", true },
		Caller:   func(context.Context) audit.Caller { return audit.Caller{User: "uid:7", PID: 42} },
		Audit: func(e audit.Event) {
			if e.What != audit.Refused || e.PID != 42 || e.Detail == "" {
				t.Errorf("%+v", e)
			}
			got = append(got, strings.Join([]string{e.Lock, e.Owner, e.Reason}, " "))
		},
	})
	a, ctx := s.Audited(), t.Context()
	_, _ = a.Acquire(ctx, &api.AcquireRequest{Lock: "x", Owner: "o"})
	_, _ = a.Get(ctx, &api.GetRequest{Lock: "y"})
	_, _ = a.List(ctx, &api.ListRequest{})
	_, _ = a.Renew(ctx, &api.RenewRequest{Lock: "z\n", Owner: "o"})
	_, _ = a.Release(ctx, &api.ReleaseRequest{Lock: "z", Owner: "\n"})
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := a.Release(ctx, &api.ReleaseRequest{Lock: "z", Owner: "o"}); err == nil { // there is no leader
		t.Error("released without a leader")
	}
	want := []string{"x o RATE_LIMITED", "y  RATE_LIMITED", "  RATE_LIMITED", "z\n o INVALID", "z \n INVALID"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if s := New(&standIn{}, Config{Log: slog.New(slog.DiscardHandler)}); s.Audited() != s {
		t.Error("a service without an audit log is wrapped")
	}
}

func TestForceReleaseIsAudited(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
		var got []audit.Event
		d.s.cfg.Audit = func(e audit.Event) { got = append(got, e) }
		for _, held := range []*command.Holder{nil, {Owner: "o", Token: 5}} {
			a.lock = &linkpb.LockInfo{Lock: "x", Holder: held}
			if _, err := d.ForceRelease(t.Context(), &api.ForceReleaseRequest{Lock: "x"}); err != nil {
				t.Error(err)
			}
		}
		if want := []audit.Event{{What: audit.Forced, Lock: "x", Owner: "o", Token: 5}}; !slices.Equal(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}
