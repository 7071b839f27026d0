package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

const tick = command.TickNanos * time.Nanosecond

// abandoned follows locks that nobody releases, and checks that none of them ends too late. The
// checkers ttl and least notice one that ends too early.
type abandoned struct {
	c    *Cluster
	rate float64 // of all clocks
	// latest has the true time by which each lock must be free. Elections move it.
	latest map[string]time.Duration
}

func newAbandoned(c *Cluster, rate float64) *abandoned {
	for _, m := range c.Members() {
		m.Host.SetRate(rate)
	}
	return &abandoned{c: c, rate: rate, latest: map[string]time.Duration{}}
}

func (a *abandoned) trueTime(d time.Duration) time.Duration { return scale(d, 1/a.rate) }

// take takes a plain lock, or repeats that. least is its minimum time, or 0.
func (a *abandoned) take(lock string, ttl, least time.Duration) {
	acquire := &command.PlainAcquire{Owner: "o", Lock: lock, RequestId: "r", TtlNanos: uint64(ttl), Identity: "uid:1000"}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := a.c.Forwarders[0].Agent().Plain().Try(ctx, acquire, &command.Terms{LeastNanos: uint64(least)})
	if plainToken(r.Result) == 0 {
		a.c.Fatal("take %s: %v (%v)", lock, r.Result, err)
	}
	const commit = 500 * time.Millisecond // of the end
	a.latest[lock] = a.c.W.Now() + a.trueTime(max(time.Duration(r.TtlNanos)*101/100, least)+2*tick) + commit
}

// wait lets time pass under one leader.
func (a *abandoned) wait(d time.Duration) {
	for end := a.c.W.Now() + d; a.c.W.Now() < end; time.Sleep(100 * time.Millisecond) {
		for _, lock := range slices.Sorted(maps.Keys(a.latest)) {
			if a.c.token(lock) == 0 {
				delete(a.latest, lock)
			} else if late := a.c.W.Now() - a.latest[lock]; late > 0 {
				a.c.Fatal("%s is still taken, %v after its latest end", lock, late)
			}
		}
	}
}

// election crashes the leader, and restarts it when there is another one.
func (a *abandoned) election() {
	old, crashed := a.c.Leader(), a.c.W.Now()
	old.Host.Crash()
	a.c.WaitLeader(time.Minute)
	for lock := range a.latest {
		a.latest[lock] += a.trueTime(tick) + a.c.W.Now() - crashed
	}
	old.Host.Restart()
}

func (a *abandoned) waitUntilFree() {
	for len(a.latest) > 0 {
		a.wait(time.Second)
	}
}

func threeVotersAndAForwarder(cfg *ClusterConfig) { cfg.Voters, cfg.Forwarders = 3, 1 }

// Leaders crash far more often than the locks last, and all clocks are off by 1%.
func TestStoryTimePassesThroughElections(t *testing.T) {
	for _, rate := range []float64{1.01, 0.99} {
		story(t, func(c *Cluster) {
			a, rng := newAbandoned(c, rate), c.W.Rand("abandoned")
			between := func(least, most time.Duration) time.Duration {
				return least + time.Duration(rng.Int64N(int64(most-least)))
			}
			for i := range 8 {
				a.take(fmt.Sprint("plain", i), between(5*time.Second, 40*time.Second), 0)
				a.take(fmt.Sprint("job", i), time.Second, between(5*time.Second, 40*time.Second))
				a.wait(between(0, 3*time.Second))
				a.take(fmt.Sprint("plain", rng.IntN(i+1)), 10*time.Second, 0)
				a.wait(between(0, 6*time.Second))
				a.election()
				a.wait(3 * time.Second) // the restarted voter verifies its log, so tokens do not jump
			}
			a.waitUntilFree()
		}, threeVotersAndAForwarder)
	}
}

// Each tick takes 200 ms to commit. That does not add up.
func TestStorySlowCommitsCostNoTime(t *testing.T) {
	story(t, func(c *Cluster) {
		a := newAbandoned(c, 1)
		a.take("x", 2*time.Minute, 0)
		c.W.Net.SetDelay(100*time.Millisecond, 100*time.Millisecond)
		a.wait(110 * time.Second)
		c.W.Net.SetDelay(DelayLeast, DelayMost)
		a.election()
		a.waitUntilFree()
	}, threeVotersAndAForwarder)
}
