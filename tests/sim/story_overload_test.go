package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A caller takes a lock and releases it, and reports whether it was granted before ctx ended.
type caller func(ctx context.Context, lock string, n int) bool

func (c *Cluster) linesCallers(m *Member) caller {
	client, err := c.StartApp(m, "lines").openLines(context.Background(), 10*time.Second, 1)
	c.must("open", err)
	return func(ctx context.Context, lock string, _ int) bool {
		l, err := client.lock(ctx, line{Name: lock})
		if err == nil {
			l.release(context.Background(), "")
		}
		return err == nil
	}
}

// inTime makes a call with a timeout of a second.
func (call caller) inTime(lock string, n int) bool { return call.within(time.Second, lock, n) }

func (call caller) within(timeout time.Duration, lock string, n int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return call(ctx, lock, n)
}

// capacity returns how many locks a second callers get who each wait for their answer.
func (call caller) capacity() int {
	const length = 2 * time.Second
	var done atomic.Int64
	var callers sync.WaitGroup
	began := time.Now()
	for range 128 {
		callers.Go(func() {
			for time.Since(began) < length {
				n := int(done.Add(1))
				call(context.Background(), fmt.Sprint("capacity/", n), n)
			}
		})
	}
	callers.Wait()
	return int(float64(done.Load()) / time.Since(began).Seconds())
}

// slowest takes a lock every 100 ms until ctx ends, and returns the longest time that this took.
func (call caller) slowest(ctx context.Context, prefix string) (longest time.Duration) {
	for n := 0; ctx.Err() == nil; n++ {
		began := time.Now()
		call(context.Background(), fmt.Sprint(prefix, n), n)
		longest = max(longest, time.Since(began))
		time.Sleep(100 * time.Millisecond)
	}
	return longest
}

func threeVoters(cfg *ClusterConfig) { cfg.Voters = 3 }

// Callers arrive at a multiple of what the leader can grant, and give up after a second.
func TestStoryOverload(t *testing.T) {
	sessions := func(n int) func(*Cluster, *Member) caller {
		return func(c *Cluster, m *Member) caller { return c.sessionCallers(m, n) }
	}
	for _, x := range []struct {
		name             string
		callers          func(*Cluster, *Member) caller
		commands, factor int
		goodputMin       float64
	}{
		{"sessions", sessions(8), 600, 2, 0.7},
		{"sessions at ten times", sessions(8), 300, 10, 0.5},
		{"one session", sessions(1), 2400, 2, 0.5},
		{"JSON lines", (*Cluster).linesCallers, 1000, 2, 0.7},
		{"plain", (*Cluster).plainCallers, 600, 2, 0.7},
	} {
		t.Run(x.name, func(t *testing.T) {
			if x.name != "sessions" {
				needs.Long(t)
			}
			story(t, func(c *Cluster) {
				const warmUp, length = 3 * time.Second, 3 * time.Second
				busy, leader := c.Forwarders[0], c.Leader()
				call, quiet := x.callers(c, busy), c.sessionCallers(c.Forwarders[1], 1)
				kept := c.lock(c.open(busy, "holder", 3*time.Second), "kept")
				leader.SetCapacity(x.commands)
				capacity := call.capacity()

				var good atomic.Int64
				var ofQuiet, ofPatient time.Duration
				var others sync.WaitGroup
				began := time.Now()
				load, cancel := context.WithTimeout(context.Background(), warmUp+length)
				defer cancel()
				others.Go(func() {
					time.Sleep(warmUp)
					if busy.Agent().Backlog() == 0 {
						c.W.Fail("the metric shows no backlog")
					}
					ofQuiet = quiet.slowest(load, "quiet/")
				})
				others.Go(func() { ofPatient = call.slowest(load, "patient/") })
				Offer(load, x.factor*capacity, func(n int) {
					if counts := time.Since(began) >= warmUp; call.inTime(fmt.Sprint("job/", n), n) && counts {
						good.Add(1)
					}
					if reach := busy.Agent().Reach(); reach != api.Reason_REASON_OK {
						c.W.Fail("a timeout says %v", reach)
					}
				})
				others.Wait()
				time.Sleep(time.Until(began.Add(warmUp + length + 2*time.Second)))
				after, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				goodput, afterwards := float64(good.Load())/length.Seconds()/float64(capacity), call.slowest(after, "after/")
				t.Logf("capacity %d/s, goodput %.2f; slowest acquire of a quiet host %v, without a timeout %v, afterwards %v", capacity, goodput, ofQuiet, ofPatient, afterwards)
				if goodput < x.goodputMin || ofQuiet > time.Second || ofPatient > 4*time.Second || afterwards > 100*time.Millisecond || !kept.Valid() {
					c.Fatal("goodput or latency misses its bound, or the holder has lost its lock (valid: %v)", kept.Valid())
				}
				leader.SetCapacity(0)
				c.Settled(time.Minute)
			}, threeVoters)
		})
	}
}

// Under overload the newest acquire goes first, but not among those of one lock.
func TestStoryWaitersKeepTheirOrderUnderOverload(t *testing.T) {
	story(t, func(c *Cluster) {
		const waiters = 40
		m := c.Forwarders[0]
		call := c.sessionCallers(m, 2)
		apps := []*App{c.open(m, "a", 10*time.Second), c.open(m, "b", 10*time.Second)}
		first := c.lock(c.open(c.Forwarders[1], "first", 10*time.Second), "x")
		c.Leader().SetCapacity(300)
		load, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		var all sync.WaitGroup
		all.Go(func() { Offer(load, 500, func(n int) { call.inTime(fmt.Sprint("job/", n), n) }) })
		tokens := make([]uint64, waiters)
		for i := range waiters {
			time.Sleep(50 * time.Millisecond)
			all.Go(func() {
				if h, err := apps[i%2].Lock(context.Background(), "x"); err == nil {
					tokens[i] = h.Token
					h.StartUnlock()
				}
			})
		}
		<-load.Done()
		first.StartUnlock()
		all.Wait()
		if tokens[0] == 0 || !slices.IsSorted(tokens) {
			c.Fatal("in the order of their calls, the waiters got the tokens %v", tokens)
		}
		c.Leader().SetCapacity(0)
		c.Settled(time.Minute)
	}, threeVoters)
}

// If every commit is slow, a small window would not make it faster.
func TestStorySlowDisksKeepTheirThroughput(t *testing.T) {
	story(t, func(c *Cluster) {
		call := c.sessionCallers(c.Forwarders[0], 2)
		call(context.Background(), "fast", 0)
		for _, m := range c.Voters {
			m.Host.Disk.SetDelay(150 * time.Millisecond)
		}
		const perSecond, seconds = 150, 12
		var failed atomic.Int64
		load, cancel := context.WithTimeout(context.Background(), seconds*time.Second)
		defer cancel()
		Offer(load, perSecond, func(n int) {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			if !call(ctx, fmt.Sprint("job/", n), n) {
				failed.Add(1)
			}
		})
		if failed.Load() > 0 {
			c.Fatal("%d of %d calls timed out", failed.Load(), perSecond*seconds)
		}
	}, threeVoters)
}
