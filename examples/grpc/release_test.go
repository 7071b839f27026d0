//go:build linux && release

package main

// "make grpc-test" adds these cases to those of main_test.go.

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/devagent"
)

func TestDeadlineInterruptsALongStep(t *testing.T) {
	forEachClient(t, 1, func(_ *testing.T, f *fixture) {
		holder := f.start(f.agent.Socket, shortTTL, "--step", "3600")
		holder.awaitHeld()
		f.agent.Pause()
		holder.awaitExit(1, "lost:")
	})
}

// The request repeats the state HELD, which is neither a second grant nor a loss.
func TestRequestToReleaseChangesNothing(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder := f.start(f.agent.Socket, longTTL)
		holder.awaitHeld()
		if held, err := f.agent.Client.AskRelease(t.Context(), lockName, "a deployment"); err != nil || !held {
			t.Fatalf("AskRelease: %v, %v", held, err)
		}
		holder.awaitHeldAfter(now() + uint64(time.Second/2))
	})
}

func TestRefusalsAreReported(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		refused := func(socket string, ttl time.Duration, reason string) {
			if got := f.start(socket, ttl).awaitExit(1, "not acquired:"); !strings.Contains(got, reason) {
				t.Errorf("got %q, want %s", got, reason)
			}
		}
		refused(f.agent.Socket, 25*time.Hour, "INVALID") // of Open
		readOnly := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true, Policy: "rules: [{who: anyone, may: [read]}]"})
		refused(readOnly.Hosts[0].Socket, longTTL, "DENIED") // of Acquire
	})
}
