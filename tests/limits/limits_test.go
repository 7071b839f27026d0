package limits

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/plainowner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// The limits, as docs/limits.md states them.
const (
	locksOfASession    = 131_072
	waitersOfALock     = 1_048_576
	holdersOfALock     = 4096
	sessionsOfAUser    = 16_384
	connectionsOfAUser = 1536
	requestsOfAUser    = 1024
	callsOfAUser       = 20_480
)

var failoverLocks = flag.Int("failover-locks", 8*locksOfASession, "how many locks a host keeps through a failover, at the full size")

// hold takes n locks, with many more callers than a session may have unanswered requests.
func (h *host) hold(c *raftlock.Client, prefix string, n int) []*raftlock.Lock {
	h.t.Helper()
	locks := make([]*raftlock.Lock, n)
	h.each(n, 4096, func(i int) (err error) {
		locks[i], err = c.Lock(h.ctx, fmt.Sprint(prefix, i))
		return err
	})
	return locks
}

func TestHolds(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	locks := h.hold(c, "job/", scaled(locksOfASession))
	if *full {
		_, err := c.Lock(h.ctx, "one more")
		h.refused(err, raftlock.ErrLimit, "131072", "another session")
	}
	for _, l := range locks {
		l.StartUnlock()
	}
	h.each(len(locks), 1, func(i int) error { return locks[i].Unlock(h.ctx) })
	h.awaitTotals(0, 0)
}

// The waiters fill one session after another, and then all give up at once.
func TestWaiters(t *testing.T) {
	h := startHost(t, 1)
	held, err := h.client().Lock(h.ctx, "hot")
	must(h.t, err)
	ctx, giveUp := context.WithCancel(h.ctx)
	var waiters sync.WaitGroup
	defer waiters.Wait()
	defer giveUp()
	var c *raftlock.Client
	n := scaled(waitersOfALock)
	for i := range n {
		if i%locksOfASession == 0 {
			h.awaitTotals(1, i)
			c = h.client()
		}
		own := c
		waiters.Go(func() {
			if _, err := own.Lock(ctx, "hot"); !errors.Is(err, context.Canceled) {
				giveUp()
				t.Errorf("a waiter: %v", err)
			}
		})
	}
	h.awaitTotals(1, n)
	if *full {
		_, err := h.client().Lock(h.ctx, "hot")
		h.refused(err, raftlock.ErrLimit, "1048576")
	}
	giveUp()
	waiters.Wait()
	h.awaitTotals(1, 0)
	must(h.t, held.Unlock(h.ctx))
}

// Hundreds of large reads at once do not hold up the host's heartbeats.
func TestSharers(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	h.each(holdersOfALock-1, 256, func(int) error {
		_, err := c.Lock(h.ctx, "pool", raftlock.WithPermits(holdersOfALock))
		return err
	})
	last, err := c.Lock(h.ctx, "pool", raftlock.WithPermits(holdersOfALock))
	must(h.t, err)
	token, err := last.Token()
	must(h.t, err)
	h.each(400, 200, func(i int) error {
		good, err := c.CheckToken(h.ctx, "pool", token+uint64(i%2))
		if err == nil && good != (i%2 == 0) {
			err = fmt.Errorf("the token %d is good: %v", token+uint64(i%2), good)
		}
		return err
	})
	h.each(max(scaled(200), 20), 200, func(int) error {
		info, err := c.Get(h.ctx, "pool")
		if err == nil && len(info.HeldBy) != holdersOfALock {
			err = fmt.Errorf("%d holders", len(info.HeldBy))
		}
		return err
	})
}

// Each session of an SDK has a connection, and that limit comes first.
func TestSessions(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	const spare = 8 // for the connections of the test itself
	sessions := make([]*raftlock.Session, 0, connectionsOfAUser)
	var mu sync.Mutex
	open := func(ctx context.Context) error {
		s, err := c.Session(ctx)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			sessions = append(sessions, s)
		}
		return err
	}
	h.each(connectionsOfAUser-spare, 64, func(int) error { return open(h.ctx) })
	var err error
	for i := 0; i <= spare && err == nil; i++ {
		ctx, cancel := context.WithTimeout(h.ctx, 3*time.Second)
		err = open(ctx)
		cancel()
	}
	h.refused(err, raftlock.ErrRateLimited, "1536", "connections", "share")
	h.each(len(sessions), 64, func(i int) error {
		_, err := sessions[i].Lock(h.ctx, fmt.Sprint("job/", i))
		return errors.Join(err, sessions[i].Close(h.ctx))
	})
}

func TestPlainLocks(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	take := func(i int) error {
		_, err := c.Acquire(h.ctx, raftlock.PlainAcquire{Lock: fmt.Sprint("job/", i), Owner: "o", TTL: time.Hour})
		return err
	}
	h.each(scaled(sessionsOfAUser-1), 1000, take) // the neighbour has a session
	if *full {
		h.refused(take(-1), raftlock.ErrLimit, "16384")
	}
}

// One client makes more calls at once than any limit on requests allows.
func TestBurstOfPlainCalls(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	n := max(scaled(15_000), 3*requestsOfAUser)
	locks := make([]raftlock.PlainLock, n)
	h.each(n, n, func(i int) (err error) {
		locks[i], err = c.Acquire(h.ctx, raftlock.PlainAcquire{Lock: fmt.Sprint("job/", i), Owner: "o", TTL: time.Hour})
		return err
	})
	h.each(n, n, func(i int) error {
		_, err := c.Release(h.ctx, raftlock.PlainRelease{Lock: locks[i].Name, Owner: "o", Token: locks[i].Token})
		return err
	})
	h.awaitTotals(0, 0)
}

// renewsAndReleases checks that a holder is not held up by the other calls of its client.
func (h *host) renewsAndReleases(c *raftlock.Client, lock string) {
	h.t.Helper()
	_, err := c.Renew(h.ctx, raftlock.PlainRenew{Lock: lock, Owner: plainowner.Of("holder")})
	must(h.t, err)
	_, err = c.Release(h.ctx, raftlock.PlainRelease{Lock: lock, Owner: plainowner.Of("holder")})
	must(h.t, err)
}

func (h *host) takePlain(c *raftlock.Client, lock string) {
	h.t.Helper()
	_, err := c.Acquire(h.ctx, raftlock.PlainAcquire{Lock: lock, RequestID: "holder", TTL: time.Hour})
	must(h.t, err)
}

func TestPlainWaits(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	h.takePlain(c, "hot")
	var waiters sync.WaitGroup
	defer waiters.Wait()
	for i := range requestsOfAUser {
		waiters.Go(func() {
			owner := fmt.Sprint("waiter-", i)
			l, err := c.Acquire(h.ctx, raftlock.PlainAcquire{Lock: "hot", Owner: owner, Wait: patience})
			if err == nil {
				_, err = c.Release(h.ctx, raftlock.PlainRelease{Lock: "hot", Owner: owner, Token: l.Token})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	h.awaitTotals(1, requestsOfAUser)
	_, err := c.Get(h.ctx, "hot")
	h.refused(err, raftlock.ErrRateLimited, "1024", "--limit-concurrent")
	h.renewsAndReleases(c, "hot")
}

// watch starts n watches of a held lock, and returns when each has begun. They end when it is freed.
func (h *host) watch(c *raftlock.Client, lock string, n int) (watchers *sync.WaitGroup) {
	watchers = new(sync.WaitGroup)
	h.each(n, 64, func(int) error {
		begun := make(chan error, 1)
		begin := sync.OnceFunc(func() { close(begun) })
		watchers.Go(func() {
			defer begin()
			for change, err := range c.Watch(h.ctx, raftlock.WatchFilter{Prefix: lock}) {
				if err != nil {
					h.t.Error(err)
					return
				}
				if begin(); change.What == raftlock.Freed {
					return
				}
			}
		})
		return <-begun
	})
	return watchers
}

func TestWatches(t *testing.T) {
	h := startHost(t, 1)
	c := h.client()
	h.takePlain(c, "hot")
	defer h.watch(c, "hot", requestsOfAUser).Wait()
	_, err := c.Get(h.ctx, "hot")
	h.renewsAndReleases(c, "hot")
	h.refused(err, raftlock.ErrRateLimited, "1024", "watches", "--limit-concurrent", "prefix")
}

func TestCostGrowsWithTheWatchers(t *testing.T) {
	debug.FreeOSMemory() // so that the garbage of earlier tests does not count
	h := startHost(t, 1)
	c := h.client()
	cost := func(watchers int) time.Duration {
		before, err := load.CPUTime(h.PID(), h.cluster.Hosts[0].PID(), os.Getpid())
		must(h.t, err)
		h.takePlain(c, "hot")
		watching := h.watch(c, "hot", watchers)
		h.renewsAndReleases(c, "hot")
		watching.Wait()
		after, err := load.CPUTime(h.PID(), h.cluster.Hosts[0].PID(), os.Getpid())
		must(h.t, err)
		return after - before
	}
	few, many := max(cost(100), cost(100)), cost(1000)
	t.Logf("100 watchers cost the agents and the client %v, and 1,000 cost %v", few, many)
	if many > 25*few {
		t.Error("that is more than 25 times as much")
	}
}

func TestCalls(t *testing.T) {
	h := startHost(t, 1, "--limit-concurrent", "off")
	c := h.client()
	h.takePlain(c, "hot")
	defer h.watch(c, "hot", scaled(callsOfAUser-1)).Wait() // the neighbour's session is a call
	_, err := c.Get(h.ctx, "hot")
	h.renewsAndReleases(c, "hot")
	if *full {
		h.refused(err, raftlock.ErrRateLimited, "20480", "cancel some")
	}
}

// All locks have the default TTL of 10 s.
func TestFailover(t *testing.T) {
	h := startHost(t, 3)
	var locks []*raftlock.Lock
	var lasts []*raftlock.Lock // one of each session
	for n := scaled(*failoverLocks); len(locks) < n; {
		locks = append(locks, h.hold(h.client(), fmt.Sprint("job/", len(lasts), "/"), min(n-len(locks), locksOfASession))...)
		lasts = append(lasts, locks[len(locks)-1])
	}
	h.cluster.Leader(t).Kill()
	began := time.Now()
	time.Sleep(50 * time.Millisecond) // for a renewal that was on its way
	renewed := func(locks ...*raftlock.Lock) func() time.Duration {
		before := make([]time.Duration, len(locks))
		for i, l := range locks {
			before[i] = l.Deadline()
		}
		return func() time.Duration {
			for i, l := range locks {
				for l.Valid() && l.Deadline() == before[i] {
					time.Sleep(5 * time.Millisecond)
				}
			}
			return time.Since(began).Round(10 * time.Millisecond)
		}
	}
	neighbour, all := renewed(h.kept), renewed(lasts...)
	t.Logf("the neighbour was renewed after %v, and all %d locks after %v", neighbour(), len(locks), all())
	h.each(len(locks), 1, func(i int) error {
		_, err := locks[i].Token()
		return err
	})
}
