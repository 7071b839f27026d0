package raftlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// A grant without a token is not valid. The client breaks the stream, and learns the
// truth on the next one.
func TestGrantWithoutATokenIsNotBelieved(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		f.With(func() {
			f.NextAnswer["acquire"] = &raftlockv1.Answer{Reason: ok, Standing: &raftlockv1.Standing{
				Seq: 2, State: raftlockv1.Standing_STATE_HELD, Lock: "a", DeadlineNanos: uint64(f.host.now() + time.Hour)}}
		})
		if token, err := mustLock(t, s, "a").Token(); err != nil || token == 0 {
			t.Errorf("token %d, %v", token, err)
		}
		if f.Dials != 2 {
			t.Errorf("%d streams", f.Dials)
		}
	})
}

// The interval between heartbeats depends on the TTL that the agent reports. If the agent
// reports a TTL of almost nothing, heartbeats must not crowd out all other requests.
func TestTinyTTLStopsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Attach = func(a *raftlockv1.Attached) { a.TtlNanos = 1 }
		s := f.session()
		l := mustLock(t, s, "a")
		time.Sleep(time.Second)
		f.With(func() {
			if f.Received > 60 {
				t.Errorf("%d requests in a second", f.Received)
			}
		})
		if err := errors.Join(l.Unlock(t.Context()), s.Close(context.Background())); err != nil {
			t.Error(err)
		}
	})
}

// empty answers every request with success, but without any content.
type empty struct{ clerk }

func (*empty) Acquire(context.Context, *raftlockv1.AcquireRequest) (*raftlockv1.AcquireResponse, error) {
	return &raftlockv1.AcquireResponse{}, nil
}

func (*empty) Renew(context.Context, *raftlockv1.RenewRequest) (*raftlockv1.RenewResponse, error) {
	return &raftlockv1.RenewResponse{}, nil
}

func TestPlainGrantWithoutATokenIsNone(t *testing.T) {
	c := attended(t, &empty{})
	_, acquire := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me"})
	_, renew := c.Renew(soon(t), PlainRenew{Lock: "a", Owner: "me", Token: 7})
	for _, err := range []error{acquire, renew} {
		var e *Error
		if !errors.As(err, &e) || e.Applied != AppliedUnknown {
			t.Errorf("%v", err)
		}
	}
}
