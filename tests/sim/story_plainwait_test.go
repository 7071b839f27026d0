package sim

import (
	"context"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// A caller waits for a lock with a long lease. Its agent dies, and the caller gives up.
// Whenever the holder then releases the lock, the lock is not granted to that caller any
// more, or only for some seconds.
func TestStoryPlainWaitEndsWithoutItsAgent(t *testing.T) {
	for _, v := range []struct {
		name     string
		wait     time.Duration
		released time.Duration // after the crash
	}{
		{"the holder releases long after the wait", 5 * time.Second, 25 * time.Second},
		{"the holder releases at once", 5 * time.Second, 0},
		{"a long wait", time.Hour, 25 * time.Second},
		{"a long wait, the holder releases at once", time.Hour, 0},
	} {
		t.Run(v.name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				ctx, m := context.Background(), c.Forwarders[0]
				a, b := c.plainAPI(m), c.plainAPI(c.Forwarders[1])
				h, err := b.Acquire(ctx, plainFor("h", time.Minute, 0))
				c.must("acquire of h", err)
				told := make(chan struct{})
				go func() {
					defer close(told)
					_, _ = a.Acquire(ctx, plainFor("cron", time.Hour, v.wait))
				}()
				c.Wait(time.Second, "cron waits", func() bool { return c.waiters("x") == 1 })
				time.Sleep(4 * time.Second)
				m.Host.Crash()
				m.Host.RestartAfter(time.Second)
				<-told
				time.Sleep(v.released)
				_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h", Token: h.Lock.Token})
				c.must("release of h", err)
				began := c.W.Now()
				_, err = b.Acquire(ctx, plainFor("p", time.Minute, 30*time.Second))
				c.must("acquire of p", err)
				if took := c.W.Now() - began; took > 11*time.Second || v.released > 11*time.Second && took > time.Second {
					c.Fatal("nobody could have the lock for %v", took)
				}
			})
		})
	}
}

// When a waiting caller gets the lock, it is told the lease that it asked for. The log has
// the same lease. This is true after a short wait and after a long one.
func TestStoryPlainWaitGetsItsLease(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = time.Hour
		ctx, m := context.Background(), c.Forwarders[0]
		a, b := c.plainAPI(m), c.plainAPI(c.Forwarders[1])
		for _, waits := range []time.Duration{0, 2 * time.Second, 40 * time.Second} {
			if waits != 0 {
				_, err := b.Acquire(ctx, plainFor("h", time.Minute, 0))
				c.must("acquire of h", err)
				go func() {
					time.Sleep(waits)
					_, err := b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h"})
					if err != nil {
						c.W.Fail("release of h: %v", err)
					}
				}()
			}
			got, err := a.Acquire(ctx, plainFor("cron", ttl, waits+time.Second))
			c.must("acquire of cron", err)
			if left := time.Duration(got.Lock.DeadlineNanos) - m.Host.Clock()(); time.Duration(got.Lock.TtlNanos) != ttl || left < ttl*97/100 {
				c.Fatal("told %v, %v before the holder deadline", got.Lock, left)
			}
			read, err := b.Get(ctx, &api.GetRequest{Lock: "x"})
			c.must("get", err)
			if left := time.Duration(read.Lock.GetLeaseLeftNanos()); left < ttl {
				c.Fatal("the log's lease ends in %v", left)
			}
			_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "cron"})
			c.must("release of cron", err)
		}
	})
}

// The lock is granted to a waiting caller. The caller hangs up while its agent asks for the
// long lease. Nobody else may have to wait for the end of that lease.
func TestStoryPlainWaitHangsUpAtItsGrant(t *testing.T) {
	for _, after := range []time.Duration{0, 5, 10, 15, 20, 25, 30, 40, 60} {
		t.Run((after * time.Millisecond).String(), func(t *testing.T) {
			story(t, func(c *Cluster) {
				ctx := context.Background()
				a, b := c.plainAPI(c.Forwarders[0]), c.plainAPI(c.Forwarders[1])
				h, err := b.Acquire(ctx, plainFor("h", time.Minute, 0))
				c.must("acquire of h", err)
				c.W.Net.SetDelay(5*time.Millisecond, 5*time.Millisecond)
				hung, hangUp := context.WithCancel(ctx)
				told := make(chan error, 1)
				go func() {
					_, err := a.Acquire(hung, plainFor("cron", time.Hour, time.Minute))
					told <- err
				}()
				c.Wait(time.Second, "cron waits", func() bool { return c.waiters("x") == 1 })
				_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h", Token: h.Lock.Token})
				c.must("release of h", err)
				time.Sleep(after * time.Millisecond)
				hangUp()
				if <-told == nil {
					return // the caller was told that it holds the lock
				}
				c.Wait(time.Second, "the lock is free", func() bool { return c.token("x") == 0 })
			})
		})
	}
}

// The owner loses the hold before its agent could ask for the long lease. The caller
// continues to wait, with a short lease.
func TestStoryPlainWaitLosesItsGrant(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, m := context.Background(), c.Forwarders[0]
		a, b := c.plainAPI(m), c.plainAPI(c.Forwarders[1])
		h, err := b.Acquire(ctx, plainFor("h", time.Minute, 0))
		c.must("acquire of h", err)
		told := make(chan *api.AcquireResponse, 1)
		go func() {
			r, err := a.Acquire(ctx, plainFor("cron", time.Hour, time.Minute))
			if err != nil {
				c.W.Fail("acquire of cron: %v", err)
			}
			told <- r
		}()
		c.Wait(time.Second, "cron waits", func() bool { return c.waiters("x") == 1 })
		// The agent hears nothing until the hold has run out and p holds the lock.
		var rest []*Host
		for _, o := range append(c.Voters, c.Forwarders[1:]...) {
			rest = append(rest, o.Host)
		}
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h", Token: h.Lock.Token})
		c.must("release of h", err)
		c.W.Net.Partition([]*Host{m.Host}, rest)
		p, err := b.Acquire(ctx, plainFor("p", time.Minute, 30*time.Second))
		c.must("acquire of p", err)
		c.W.Net.Heal()
		c.Wait(10*time.Second, "cron waits again", func() bool { return c.waiters("x") == 1 })
		time.Sleep(time.Second)
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "p", Token: p.Lock.Token})
		c.must("release of p", err)
		if r := <-told; r.GetLock().GetToken() <= p.Lock.Token || time.Duration(r.GetLock().GetTtlNanos()) != time.Hour {
			c.Fatal("told %v after token %d", r, p.Lock.Token)
		}
	})
}
