package route

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/sleep"
)

// withAsker runs f with an asker whose answers take the round trip that f has set last.
func withAsker(t *testing.T, f func(t *testing.T, a *asker, setTrip func(time.Duration))) {
	synctest.Test(t, func(t *testing.T) {
		var trip atomic.Int64
		a := newAsker(func(ctx context.Context, _ string) (*linkpb.Answer, error) {
			if sleep.For(ctx, time.Duration(trip.Load())); ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return &linkpb.Answer{}, nil
		})
		defer a.close()
		f(t, a, func(d time.Duration) { trip.Store(int64(d)) })
	})
}

// answeredWithin polls until there is an answer, and checks that no poll waits long.
func answeredWithin(t *testing.T, a *asker, limit time.Duration) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(backoffMax) {
		began := time.Now()
		r := a.ask(t.Context(), "voter")
		if took := time.Since(began); took > askTimeout {
			t.Errorf("a poll took %v", took)
		}
		if r.Answer != nil {
			return true
		}
	}
	return false
}

func TestLateAnswersServeLaterPolls(t *testing.T) {
	for _, trip := range []time.Duration{600 * time.Millisecond, 1100 * time.Millisecond, 3 * time.Second} {
		withAsker(t, func(t *testing.T, a *asker, setTrip func(time.Duration)) {
			if setTrip(trip); !answeredWithin(t, a, 3*trip) {
				t.Errorf("no answer at a round trip of %v", trip)
			}
			time.Sleep(trip + lateKept)
			if a.ask(t.Context(), "voter").Answer != nil {
				t.Error("a poll got an old answer")
			}
		})
	}
}

// A short timeout is what replaces a connection that a firewall has forgotten.
func TestQuestionsGetBoundedTimeUntilOneIsAnswered(t *testing.T) {
	withAsker(t, func(t *testing.T, a *asker, setTrip func(time.Duration)) {
		if setTrip(time.Hour); answeredWithin(t, a, time.Minute) || a.pathTo("voter").timeout != askTimeoutMax {
			t.Errorf("a dead agent gets %v", a.pathTo("voter").timeout)
		}
		if setTrip(time.Millisecond); a.ask(t.Context(), "voter").Answer == nil {
			t.Error("the first poll after its return got no answer")
		}
		time.Sleep(askTimeoutMax) // the older questions time out
		if got := a.pathTo("voter").timeout; got != askTimeout {
			t.Errorf("a prompt agent gets %v", got)
		}
	})
}
