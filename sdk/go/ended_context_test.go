package raftlock

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func TestEndedContextDoesNotBlameTheAgent(t *testing.T) {
	server, client := attend(t, nil)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	release := PlainRelease{Lock: "a", Owner: "me", Token: 7}
	for _, ctx := range []context.Context{cancelled, expired} {
		var errs [5]error
		_, errs[0] = client.Acquire(ctx, PlainAcquire{Lock: "a", Owner: "me"})
		_, errs[1] = client.Renew(ctx, PlainRenew{Lock: "a", Token: 7})
		_, errs[2] = client.Release(ctx, release)
		_, errs[3] = client.Get(ctx, "a")
		_, errs[4] = client.Status(ctx)
		for _, err := range errs {
			failed, ok := errors.AsType[*Error](err)
			if !ok || failed.Applied != AppliedNo || !errors.Is(err, ErrCancelled) || !errors.Is(err, ctx.Err()) || !strings.Contains(err.Error(), "was not sent") {
				t.Errorf("got %v", err)
			}
		}
	}
	if _, err := client.Release(context.WithoutCancel(cancelled), release); err != nil || len(server.releases) != 1 {
		t.Errorf("got %v after %d releases, want success after one", err, len(server.releases))
	}
	_ = client.Close()
	if _, err := client.Release(cancelled, release); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed client says %v", err)
	}
}
