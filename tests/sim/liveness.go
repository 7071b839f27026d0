package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// mode is what a schedule checks. The seed decides which one it is.
type mode string

const (
	// safety means that anything may break, and that nothing wrong may happen.
	safety mode = "safety"
	// liveness means the same, and then a second part. A majority heals for good, while
	// the other hosts stay broken. Every application that waits at a healthy agent must
	// then get its lock.
	liveness mode = "liveness"
	// wildClocks means that clocks run at half to double speed, and almost stop while
	// their host is paused. Leases promise nothing then. But tokens must still rise,
	// replicas must agree, and reads must be right.
	wildClocks mode = "wild clocks"
	// replacement means the same as safety, but hosts are lost for good too. Others take
	// their place, and in the end the cluster has all its voters again.
	replacement mode = "replacement"
	// disaster means that restored disks lose committed entries. Tokens and terms must still be new.
	disaster mode = "disaster"
)

func modeOf(w *World) mode {
	switch n := w.Rand("mode").IntN(8); {
	case n == 0:
		return wildClocks
	case n < 4:
		return liveness
	case n == 4:
		return replacement
	default:
		return safety
	}
}

// How long after the healing an application that waits at a healthy agent may have to
// wait for its locks.
const (
	// A leader whose disk is stalled waits for one round as long as
	// consensus.Config.ApplyTimeout allows, and then stops sending.
	stalledWithin = 5 * time.Second
	// A follower checks for its leader once in every heartbeat timeout, which is 1 to 2
	// s. An election takes as long. Hosts that are still broken can make some elections
	// fail.
	electedWithin = 5 * 2 * time.Second
	// An agent whose link hangs must notice that, and find the new leader.
	linkedWithin = 5 * time.Second
	// The leases of holders that cannot be reached must end. They are counted from the
	// election on.
	releasedWithin = scheduleTTLMax*135/100 + time.Second

	servedWithin = stalledWithin + electedWithin + linkedWithin + releasedWithin

	// In a quarter of the schedules, each sync of each voter takes up to liveSyncMax meanwhile. Two elections,
	// and the commits of all waiters one after the other, then add servedSyncs of them.
	liveSyncMax = 400 * time.Millisecond
	servedSyncs = 2*10 + 40
)

// live heals a majority of the voters and some other agents for good, and keeps the rest
// broken. Then an application at each healthy agent must get each lock in time.
func (s *Schedule) live() {
	c, rng := s.c, s.c.W.Rand("liveness")
	s.halt() // the applications so far must stop, or their holds and waits would be in the way
	s.heal()
	c.Checks.disturb(1)
	voters := slices.Clone(c.voters())
	rng.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	majority := len(voters)/2 + 1
	healthy, broken := voters[:majority:majority], voters[majority:]
	for _, m := range slices.Concat(c.Forwarders, c.Sidecars) {
		if rng.IntN(2) == 0 {
			healthy = append(healthy, m)
		} else {
			broken = append(broken, m)
		}
	}
	over, end := context.WithCancel(context.Background())
	var undos []func()
	within := servedWithin
	if rng := c.W.Rand("liveness/disks"); rng.IntN(4) == 0 {
		sync := time.Duration(rng.Int64N(int64(liveSyncMax)))
		undos = append(undos, s.slowDisks(sync))
		within += servedSyncs * sync
		s.broken = append(s.broken, fmt.Sprintf("each sync takes %v", sync))
	}
	for _, m := range broken {
		rng := c.W.Rand("liveness/" + m.Host.Name) // one for each host, because some ways use it later too
		way := one(rng, ways)
		s.broken = append(s.broken, fmt.Sprintf("%s %s", m.Host, way.name))
		if undo := way.do(over, m.Host, one(rng, healthy).Host, rng); undo != nil {
			undos = append(undos, undo)
		}
	}
	c.W.Logf("broken from now on: %v", s.broken)
	began := c.W.Now()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	var served []chan error
	for i, m := range healthy {
		done := make(chan error, 1)
		served = append(served, done)
		a := c.StartApp(m, fmt.Sprintf("waiter%d", i+1))
		go func() { done <- s.served(ctx, a, i) }()
	}
	for i, done := range served {
		if err := <-done; err != nil {
			c.W.Fail("liveness: the waiter at %s was not served within %v: %v; broken: %v", healthy[i].Host, within, err, s.broken)
		}
	}
	cancel()
	s.Served = c.W.Now() - began
	end()
	for _, undo := range undos {
		undo()
	}
	c.Checks.disturb(-1)
}

// served opens a session for a, and takes each lock for a moment. It returns an error if
// that does not work before ctx ends.
func (s *Schedule) served(ctx context.Context, a *App, first int) error {
	terms := s.c.W.Terms()
	for a.Open(ctx, scheduleTTLs[2]) != nil {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("no session: %w", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	// A new leader restarts the lease, on a clock that may be 1% fast.
	outlastedLease := s.c.W.ledFor(terms) > scheduleTTLs[2]*99/100
	for i := range scheduleLocks {
		name := fmt.Sprintf("lock%d", (first+i)%scheduleLocks)
		h, err := a.Lock(ctx, name)
		for overloaded(err) {
			time.Sleep(100 * time.Millisecond)
			h, err = a.Lock(ctx, name)
		}
		if i == 0 && outlastedLease && errors.Is(err, raftlock.ErrSessionEnded) {
			// The old leader's entry opened the session, and the new one needed a whole TTL to commit the repeat.
			return s.served(ctx, s.c.StartApp(a.m, a.Name+"+"), first)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		time.Sleep(10 * time.Millisecond)
		err = h.Unlock(ctx)
		if errors.Is(err, raftlock.ErrLost) && s.failsOver(ctx, terms) {
			err = nil // the leader was a broken host, and a failover may take longer than the TTL
		}
		if err != nil {
			return fmt.Errorf("unlock %s: %w", name, err)
		}
		s.c.Checks.count("waiters served")
	}
	if err := a.Session().Close(ctx); err != nil && !errors.Is(err, raftlock.ErrSessionEnded) {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}

// overloaded reports whether a request was refused by a tiny queue, or a tenant's quota.
func overloaded(err error) bool {
	return errors.Is(err, raftlock.ErrQueueFull) || errors.Is(err, raftlock.ErrRateLimited)
}

// failsOver waits until more than the given number of terms have had a leader, or until ctx ends.
func (s *Schedule) failsOver(ctx context.Context, terms int) bool {
	for s.c.W.Terms() == terms && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	return s.c.W.Terms() > terms
}

// way is one way in which a host can stay broken. undo repairs it. If undo is nil,
// Schedule.heal does that.
type way struct {
	name string
	do   func(over context.Context, h, friend *Host, rng *rand.Rand) (undo func())
}

var ways = []way{
	{"is down", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { h.Crash(); return nil }},
	{"is off", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { h.PowerOff(); return nil }},
	{"hangs", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { h.Pause(); return h.Resume }},
	{"is cut off", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { return h.w.Net.Isolate(h) }},
	{"is not heard", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { return h.w.Net.Mute(h) }},
	{"hears nothing", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { return h.w.Net.Deafen(h) }},
	{"hears heartbeats only", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() { return h.w.Net.HeartbeatsOnly(h) }},
	{"reaches one other", func(_ context.Context, h, friend *Host, _ *rand.Rand) func() {
		return h.w.Net.Sever(h.Name+" to all but "+friend.Name, func(from, to *Host) bool { return from == h && to != friend || to == h && from != friend })
	}},
	{"has a full disk", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() {
		h.Disk.Full(true)
		return func() { h.Disk.Full(false) }
	}},
	{"has a disk that stands still", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() {
		h.Disk.Stall(time.Hour)
		return func() { h.Disk.Stall(0) }
	}},
	{"has a slow disk", func(_ context.Context, h, _ *Host, _ *rand.Rand) func() {
		h.Disk.Slow(150)
		return func() { h.Disk.Slow(1) }
	}},
	{"crashes again and again", func(over context.Context, h, _ *Host, rng *rand.Rand) func() {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for {
				select {
				case <-time.After(100*time.Millisecond + time.Duration(rng.Int64N(int64(3*time.Second)))):
					h.Restart()
				case <-over.Done():
					return
				}
			}
		}()
		return func() { <-ended }
	}},
}
