package raftlock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestEveryReasonHasItsOwnError(t *testing.T) {
	seen := map[error]string{}
	for n, name := range raftlockv1.Reason_name {
		r := raftlockv1.Reason(n)
		if r == raftlockv1.Reason_REASON_UNSPECIFIED || r == ok {
			continue
		}
		err, found := sentinels[r]
		if !found {
			t.Errorf("%s has no error", name)
			continue
		}
		if seen[err] != "" {
			t.Errorf("%s and %s share %v", name, seen[err], err)
		}
		seen[err] = name
		if e := error(refused(r, "")); !errors.Is(e, err) || errors.Is(e, ErrUnnamed) {
			t.Errorf("%s: %v is not %v", name, e, err)
		}
	}
	if !errors.Is(refused(9999, ""), ErrUnnamed) {
		t.Error("a reason of the future is not ErrUnnamed")
	}
}

func TestErrorTellsCauseAndEffect(t *testing.T) {
	err := error(&Error{Reason: raftlockv1.Reason_REASON_CANCELLED, Detail: "set TTL", Applied: AppliedUnknown, cause: context.DeadlineExceeded})
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrCancelled) {
		t.Errorf("%v hides what it is", err)
	}
	if want := "timed out: set TTL: context deadline exceeded (applied: unknown)"; err.Error() != want {
		t.Errorf("%q, want %q", err, want)
	}
	told, _ := status.New(codes.Unavailable, "no quorum; bring voters back").WithDetails(
		&errdetails.ErrorInfo{Domain: errorDomain, Reason: "NO_QUORUM", Metadata: map[string]string{"applied": "no"}})
	if err := FromStatus(told.Err()); err.Error() != "no quorum; bring voters back" {
		t.Errorf("%q names the reason twice", err)
	}
}

func TestAcks(t *testing.T) {
	cases := []struct {
		name  string
		add   []uint64
		mark  uint64
		above []uint64
	}{
		{"none", nil, 0, nil},
		{"in order", []uint64{1, 2, 3}, 3, nil},
		{"out of order", []uint64{3, 1, 2}, 3, nil},
		{"gap", []uint64{1, 4, 3}, 1, []uint64{3, 4}},
		{"gap closed", []uint64{1, 4, 6, 3, 2}, 4, []uint64{6}},
		{"twice", []uint64{2, 2, 1, 1, 2}, 2, nil},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			var a acks
			for _, seq := range c.add {
				a.add(seq)
			}
			mark, above := a.forMessage(false)
			if mark != c.mark || !slices.Equal(above, c.above) {
				t.Errorf("%d and %v, want %d and %v", mark, above, c.mark, c.above)
			}
		})
	}
}

func TestAcksNameAtMostTheirBound(t *testing.T) {
	var a acks
	for seq := uint64(2); seq < 2*ackAboveMax; seq++ {
		a.add(seq)
	}
	if _, above := a.forMessage(false); len(above) != ackAboveMax || above[0] != 2 {
		t.Errorf("%d named from %d on", len(above), above[0])
	}
}

func TestAnErrorIsAtMostOneOfBusyUnavailableAndLost(t *testing.T) {
	noLeader := refused(raftlockv1.Reason_REASON_NO_LEADER, "")
	expired := sessionEndedError(refused(raftlockv1.Reason_REASON_EXPIRED, ""))
	queued := cancelledError(ok, AppliedUnknown, errors.Join(noLeader, context.DeadlineExceeded))
	queued.Queued = true
	for name, c := range map[string]struct{ err, want error }{
		"held":                    {refused(raftlockv1.Reason_REASON_HELD, ""), ErrBusy},
		"queued, then an outage":  {queued, ErrBusy},
		"no answer":               {cancelledError(ok, AppliedNo, context.DeadlineExceeded), ErrUnavailable},
		"no leader":               {noLeader, ErrUnavailable},
		"no quorum":               {refused(raftlockv1.Reason_REASON_NO_QUORUM, ""), ErrUnavailable},
		"full queue":              {refused(raftlockv1.Reason_REASON_QUEUE_FULL, ""), ErrUnavailable},
		"rate limit":              {refused(raftlockv1.Reason_REASON_RATE_LIMITED, ""), ErrUnavailable},
		"wait's session expired":  {expired, ErrUnavailable},
		"hold's session expired":  {lostWithSession(expired), ErrLost},
		"expired during Unlock":   {new(Lock).unlockError(expired), ErrLost},
		"lost after a revocation": {lostError(raftlockv1.Reason_REASON_REVOKED, ""), ErrLost},
		"revoked, but held":       {refused(raftlockv1.Reason_REASON_REVOKED, ""), nil},
		"cancelled":               {cancelledError(ok, AppliedNo, context.Canceled), nil},
		"closed":                  {refused(raftlockv1.Reason_REASON_SESSION_ENDED, "closed"), nil},
		"denied":                  {refused(raftlockv1.Reason_REASON_DENIED, ""), nil},
	} {
		for _, check := range []error{ErrBusy, ErrUnavailable, ErrLost, ErrDrained} {
			if got := errors.Is(c.err, check); got != (check == c.want) {
				t.Errorf("%s: errors.Is(%q, %q) is %v", name, c.err, check, got)
			}
		}
	}
	if !errors.Is(queued, ErrNoLeader) {
		t.Errorf("%q hides its cause", queued)
	}
}

func TestATimeoutIsNotCalledCancelled(t *testing.T) {
	for cause, want := range map[error]string{context.DeadlineExceeded: "timed out: ", context.Canceled: "cancelled: "} {
		for _, err := range []error{
			cancelledError(raftlockv1.Reason_REASON_OK, AppliedNo, cause),
			cancelledError(raftlockv1.Reason_REASON_NO_LEADER, AppliedNo, cause),
			FromStatus(status.FromContextError(cause).Err()),
		} {
			if !strings.Contains(err.Error(), want+cause.Error()) || !errors.Is(err, ErrCancelled) || !errors.Is(err, cause) {
				t.Errorf("after %v: %v", cause, err)
			}
		}
	}
}
