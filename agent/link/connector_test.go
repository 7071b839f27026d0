package link

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

func TestConnectsGetMoreTimeAfterATimeout(t *testing.T) {
	const ms, never = time.Millisecond, time.Hour
	synctest.Test(t, func(t *testing.T) {
		needs := make(chan time.Duration, 2)
		dial := WithConnectTimeout(func(ctx context.Context, _ string) (net.Conn, error) {
			if !sleep.For(ctx, <-needs) {
				return nil, ctx.Err()
			}
			conn, _ := net.Pipe()
			return conn, nil
		})
		for _, step := range []struct {
			name     string
			after    time.Duration
			attempts []time.Duration
			takes    time.Duration
			succeeds bool
		}{
			{"slow at first", 0, []time.Duration{2500 * ms}, 1500 * ms, false},
			{"slow again", 0, []time.Duration{2500 * ms, 2500 * ms}, 2500 * ms, true},
			{"down", 0, []time.Duration{never, never}, 3000 * ms, false},
			{"back during the attempt", 0, []time.Duration{never, ms}, 1501 * ms, true},
			{"fast", 0, []time.Duration{ms}, ms, true},
			{"down much later", slowKept, []time.Duration{never}, 1500 * ms, false},
		} {
			time.Sleep(step.after)
			for _, d := range step.attempts {
				needs <- d
			}
			began := time.Now()
			_, err := dial(t.Context(), "peer")
			if took := time.Since(began); took != step.takes || (err == nil) != step.succeeds || len(needs) > 0 {
				t.Fatalf("%s: %v after %v, with %d attempts left", step.name, err, took, len(needs))
			}
		}
	})
}
