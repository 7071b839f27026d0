package route

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// In a long outage, the unused agents of a large cluster poll less often.
func TestPollsSlowDownInALongOutage(t *testing.T) {
	for _, c := range []struct {
		inUse         bool
		agents, tries int
		want          time.Duration
	}{
		{false, 200, slowAfter, 300 * time.Millisecond},
		{false, 200, 1000, 2300 * time.Millisecond},
		{true, 200, 1000, 300 * time.Millisecond},
		{false, 5, 1000, 185 * time.Millisecond},
	} {
		r := New(Config{Gossip: make(crowd, c.agents), InUse: func() bool { return c.inUse }})
		if got := r.retryDelay(c.tries); got < c.want/2 || got > c.want*3/2 {
			t.Errorf("%+v: waits for %v", c, got)
		}
	}
}

// busy is a network whose leader needs some time to accept a link.
type busy struct {
	link.Network
	needs time.Duration
}

func (n *busy) Dial(ctx context.Context, _ string, _ *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	select {
	case <-time.After(n.needs):
		return nil, &linkpb.Welcome{}, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

// A busy leader gets more time with each attempt. After a success, a hung one is given up quickly again.
func TestBusyLeaderGetsMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := &busy{}
		s := &search{Router: New(Config{Network: net, ClusterID: func() string { return "c" }, Server: func() *linkpb.HelloServer { return nil }})}
		var seconds []float64
		for _, needs := range []time.Duration{3500, 3500, 3500, 60_000, 60_000, 60_000, 60_000} {
			net.needs = needs * time.Millisecond
			began := time.Now()
			_, _, _ = s.dial(t.Context(), target{address: "leader"})
			seconds = append(seconds, time.Since(began).Seconds())
		}
		if want := []float64{1.5, 3, 3.5, 1.5, 3, 4, 4}; !slices.Equal(seconds, want) {
			t.Errorf("the attempts took %v seconds, want %v", seconds, want)
		}
	})
}
