package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/local/plain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func infoOf(t *testing.T, err error) (*status.Status, *errdetails.ErrorInfo) {
	t.Helper()
	st, ok := status.FromError(err)
	if !ok {
		t.Fatalf("%v is no status", err)
	}
	for _, d := range st.Details() {
		if i, ok := d.(*errdetails.ErrorInfo); ok {
			return st, i
		}
	}
	t.Fatalf("%v has no ErrorInfo", err)
	return nil, nil
}

func TestEveryReasonHasItsCode(t *testing.T) {
	for n, name := range api.Reason_name {
		why := api.Reason(n)
		if why == api.Reason_REASON_UNSPECIFIED || why == api.Reason_REASON_OK {
			continue
		}
		st, info := infoOf(t, refused(why, "detail"))
		if st.Code() == codes.Internal || st.Code() == codes.OK {
			t.Errorf("%s has code %v", name, st.Code())
		}
		if "REASON_"+info.Reason != name || info.Domain != errorDomain || info.Metadata["applied"] != "no" {
			t.Errorf("%s is told as %v", name, info)
		}
	}
}

// A caller that releases gets the same advice as one that renews. It does not want
// the lock any more, so the advice must not tell it to acquire.
func TestAdviceFitsReleases(t *testing.T) {
	for _, why := range []api.Reason{api.Reason_REASON_NOT_HELD, api.Reason_REASON_NOT_OWNER, api.Reason_REASON_STALE_TOKEN} {
		st, _ := infoOf(t, refusedFor(why, "detail", nil))
		if text := st.Message(); !strings.HasPrefix(text, "detail; ") || strings.Contains(text, "acquire") {
			t.Errorf("%v: %q", why, text)
		}
	}
}

func TestErrorsTellReasonEffectAndNextStep(t *testing.T) {
	s := New(&standIn{cluster: "c"}, Config{Log: slog.New(slog.DiscardHandler)})
	for _, c := range []struct {
		name    string
		err     error
		code    codes.Code
		reason  string
		applied string
	}{
		{"no quorum, sent", errors.Join(plain.ErrUnknown, plain.ErrNoQuorum), codes.Unavailable, "NO_QUORUM", "unknown"},
		{"no quorum, not sent", errors.Join(plain.ErrNotSent, plain.ErrNoQuorum), codes.Unavailable, "NO_QUORUM", "no"},
		{"no leader", fmt.Errorf("get: %w", errors.Join(plain.ErrNotSent, plain.ErrNoLeader)), codes.Unavailable, "NO_LEADER", "no"},
		{"the queue is full", plain.ErrQueueFull, codes.ResourceExhausted, "QUEUE_FULL", "no"},
		{"nobody foresaw it", errors.New("a secret detail"), codes.Internal, "UNSPECIFIED", "unknown"},
	} {
		st, info := infoOf(t, s.refusal(c.err, changes))
		if st.Code() != c.code || info.Reason != c.reason || info.Metadata["applied"] != c.applied {
			t.Errorf("%s: %v %v", c.name, st, info)
		}
		if strings.Contains(st.Message(), "\n") {
			t.Errorf("%s: more than a line: %q", c.name, st.Message())
		}
		if c.code == codes.Internal && st.Message() != "internal error; see the agent's log" {
			t.Errorf("%s: tells %q", c.name, st.Message())
		}
	}
}

// A read changes nothing, so its refusal must not say "applied: unknown". An agent
// without a cluster must not tell its callers to wait for an election.
func TestRefusalsFitTheirCase(t *testing.T) {
	s := New(&standIn{cluster: "c"}, Config{Log: slog.New(slog.DiscardHandler)})
	late := errors.Join(plain.ErrUnknown, plain.ErrNoLeader, context.DeadlineExceeded)
	st, info := infoOf(t, s.refusal(late, reads))
	if info.Metadata["applied"] != "no" || strings.Contains(st.Message(), "applied") {
		t.Errorf("a read: %v, %q", info, st.Message())
	}
	const advice = "try again, and if it lasts, see raftlock status"
	if st, info := infoOf(t, s.refusal(late, changes)); st.Message() != "no leader; applied: unknown; "+advice ||
		info.Metadata["problem"] != "no leader" || info.Metadata["advice"] != advice {
		t.Errorf("a change: %q", st.Message())
	}
	s = New(&standIn{}, Config{Log: slog.New(slog.DiscardHandler)})
	if st, _ = infoOf(t, s.refusal(late, reads)); !strings.Contains(st.Message(), "has not joined a cluster") {
		t.Errorf("without a cluster: %q", st.Message())
	}
}
