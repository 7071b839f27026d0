package impatient

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var bin string

var must = devagent.Must

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../..", &bin))
}

const (
	owner = "worker"
	// ttl outlasts the test, so no holder's deadline passes, and no rival may get any lock.
	ttl = time.Hour
	// patience bounds the waits of the test itself. It is long, because the host may be busy.
	patience = time.Minute
	// impatience is the longest that an impatient call waits.
	impatience = 100 * time.Millisecond
	rounds     = 12
)

// A caller takes and releases one lock. Each call gives up when ctx ends.
type caller interface {
	// acquire returns raftlock.ErrHeld if the caller's previous plain hold has not ended.
	acquire(ctx context.Context, requestID string) error
	release(ctx context.Context) error
}

// A kind makes the caller of a lock.
type kind func(lock string) caller

// In each round an agent stalls. Meanwhile all callers release their locks and acquire them again, and give
// up on requests at random moments. Whoever is then told that it holds its lock must keep it.
func TestNoRivalGetsAPromisedLock(t *testing.T) {
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 3})
	for _, c := range []struct {
		name    string
		callers int // of each kind, at each of two agents
		kinds   func(*testing.T, *devagent.Member) map[string]kind
	}{{"HTTP", 15, httpKinds}, {"Go", 20, goKinds}, {"Python", 2, pythonKinds}, {"CLI", 1, cliKinds}} {
		t.Run(c.name, func(t *testing.T) {
			leader, follower := cluster.Leader(t), cluster.Hosts[0]
			if follower == leader {
				follower = cluster.Hosts[1]
			}
			agents := []*devagent.Member{leader, follower}
			var workers []*worker
			for _, agent := range agents {
				for name, newCaller := range c.kinds(t, agent) {
					for i := range c.callers {
						lock := fmt.Sprintf("%s/%s/%s/%d", c.name, name, agent.Name, i)
						workers = append(workers, &worker{caller: newCaller(lock), lock: lock, random: rand.New(rand.NewPCG(1, uint64(len(workers))))})
					}
				}
			}
			each(t, workers, (*worker).insist)
			for round := range rounds {
				releaseAndAcquire(t, workers, agents[round%2], round%3 < 2)
				time.Sleep(impatience / 2) // for late releases to arrive
				each(t, workers, func(w *worker, ctx context.Context) error { return refusesRival(ctx, cluster.Hosts[2], w.lock) })
			}
			failed := 0
			for _, w := range workers {
				failed += w.failedReleases
			}
			t.Logf("%d of %d releases were given up or refused", failed, rounds*len(workers))
			if failed == 0 {
				t.Error("no caller gave up on a release, so the test shows nothing")
			}
		})
	}
}

// releaseAndAcquire lets all workers release and acquire, while an agent stalls. A long stall lasts until
// all have sent both requests, within a bound: the release of a session's lock can outlast its caller's
// patience. After a short one, some give up while the agent catches up.
func releaseAndAcquire(t *testing.T, workers []*worker, stalled *devagent.Member, long bool) {
	var stalling sync.WaitGroup
	defer stalling.Wait()
	var released atomic.Int32
	stalled.Pause()
	stalling.Go(func() {
		for i := 0; long && i < 4 && int(released.Load()) < len(workers); i++ {
			time.Sleep(impatience)
		}
		time.Sleep(impatience / 2)
		stalled.Resume()
	})
	each(t, workers, func(w *worker, ctx context.Context) error {
		if w.try(ctx, w.release) != nil {
			w.failedReleases++
		}
		released.Add(1)
		return w.insist(ctx)
	})
}

// A worker drives a caller.
type worker struct {
	caller
	lock           string
	random         *rand.Rand
	failedReleases int
	acquisitions   int
}

// try gives up on a call at a random moment.
func (w *worker) try(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(w.random.Int64N(int64(impatience))))
	defer cancel()
	return call(ctx)
}

// insist acquires the lock. A third of its tries are impatient. If the last release had no effect, it sends another.
func (w *worker) insist(ctx context.Context) (err error) {
	w.acquisitions++
	acquire := func(ctx context.Context) error { return w.acquire(ctx, fmt.Sprint("request-", w.acquisitions)) }
	for ; ; time.Sleep(impatience / 10) {
		if w.random.IntN(3) == 0 {
			err = w.try(ctx, acquire)
		} else {
			err = acquire(ctx)
		}
		if errors.Is(err, raftlock.ErrHeld) {
			_ = w.try(ctx, w.release)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// each runs a step for all workers at once, and ends the test if one fails.
func each(t *testing.T, workers []*worker, step func(*worker, context.Context) error) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var running sync.WaitGroup
	for _, w := range workers {
		running.Go(func() {
			if err := step(w, ctx); err != nil {
				t.Errorf("%s: %v", w.lock, err)
			}
		})
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
}

// refusesRival returns an error unless another owner is told that the lock is held.
func refusesRival(ctx context.Context, agent *devagent.Member, lock string) error {
	for {
		got, err := agent.Client.Acquire(ctx, raftlock.PlainAcquire{Lock: lock, Owner: "rival"})
		switch {
		case err == nil:
			return fmt.Errorf("a rival got the lock, with token %d, just after its holder had acquired it for %v", got.Token, ttl)
		case errors.Is(err, raftlock.ErrHeld):
			return nil
		case ctx.Err() != nil:
			return err
		}
		time.Sleep(impatience)
	}
}
