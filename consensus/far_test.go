package consensus

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const farTrip = 30 * time.Millisecond

// apart sets the round trip between all members, and lets the leader measure it.
func (c *cluster) apart(l *Leadership, trip time.Duration) {
	c.t.Helper()
	c.net.Change(func() { c.net.Latency = trip / 2 })
	for range tripsKept {
		if err := l.Confirm(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
}

// A busy CPU makes some rounds slow. Only a long way makes all of them slow.
func TestFarNeedsSlowRoundsInARow(t *testing.T) {
	var l Leadership
	for _, step := range []struct {
		rounds int
		took   time.Duration
		far    bool
	}{
		{tripsKept - 1, time.Second, false},
		{1, farFrom, true},
		{1, farFrom - 1, false},
		{tripsKept - 1, farFrom, false},
		{1, time.Second, true},
	} {
		for range step.rounds {
			l.distance.add(step.took)
		}
		if l.Far() != step.far {
			t.Errorf("after %+v: far is %t", step, l.Far())
		}
	}
}

// Each caller still needs an answer to a question that was sent after it arrived.
func TestFarConfirmsOverlap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		_, l := c.leader()
		c.apart(l, farTrip)
		var callers sync.WaitGroup
		for range 200 {
			time.Sleep(time.Millisecond)
			callers.Go(func() {
				came := time.Now()
				err := l.Confirm(t.Context())
				if took := time.Since(came); err != nil || took < farTrip || took > farTrip+farTrip/overlapMax {
					t.Errorf("confirm: %v after %v", err, took)
				}
			})
		}
		callers.Wait()
	})
}

func TestFarConfirmsAreLimited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		_, l := c.leader()
		c.apart(l, farTrip)
		var questions atomic.Int32
		c.onAsk(func(ctx context.Context, _, _ ServerID, _ string) (uint64, error) {
			questions.Add(1)
			return hangs(ctx, 0)
		})
		var callers sync.WaitGroup
		for range 50 {
			time.Sleep(10 * time.Millisecond)
			callers.Go(func() { _ = l.Confirm(t.Context()) })
		}
		if n := questions.Load(); n != 2*overlapMax {
			t.Errorf("two voters that hang got %d questions, want %d each", n, overlapMax)
		}
		callers.Wait()
	})
}
