package sim

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// A job takes a moment, and its lock has a minimum time. The job's process ends, and two leaders
// crash. The lock stays taken for the whole time, and not for much longer.
func TestStoryLeastTimeOutlivesLeaders(t *testing.T) {
	story(t, func(c *Cluster) {
		const least = 30 * time.Second
		ctx := context.Background()
		a, b := c.open(c.Forwarders[0], "a", 10*time.Second), c.open(c.Forwarders[1], "b", 10*time.Second)
		h, err := a.TryLock(ctx, "job", raftlock.WithHoldAtLeast(least))
		c.must("a takes the job", err)
		began := c.W.Now()
		c.must("unlock", h.Unlock(ctx))
		a.Kill()
		if _, err := b.TryLock(ctx, "job"); !errors.Is(err, raftlock.ErrHeld) {
			c.Fatal("the job is done, and another one may begin: %v", err)
		}
		got := c.queue(ctx, b, "job")
		for range 2 {
			time.Sleep(least / 4)
			l := c.Leader()
			l.Host.Crash()
			l.Host.RestartAfter(time.Second)
			c.WaitLeader(time.Minute)
		}
		c.take(got, time.Minute)
		// Each new leader measures a tenth again, and the time until its election.
		if took := c.W.Now() - began; took < least*99/100 || took > least+2*(least/10+5*time.Second) {
			c.Fatal("the minimum time of %v was over after %v", least, took)
		}
		c.Settled(time.Minute)
	})
}

// A job is under way, and no leader can be reached for longer than its lease. So its lock is lost,
// and its client does not name it any more when there is a leader again. The lock stays taken all
// the same. Otherwise the job would run twice in one night.
func TestStoryLostLockIsKeptForItsLeastTime(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl, least = 5 * time.Second, 5 * time.Minute
		ctx := context.Background()
		a, b := c.open(c.Forwarders[0], "a", ttl), c.open(c.Forwarders[1], "b", time.Minute)
		h, err := a.TryLock(ctx, "job", raftlock.WithHoldAtLeast(least))
		c.must("a takes the job", err)
		began := c.W.Now()
		time.Sleep(time.Second) // the client acknowledges the answer
		crashAll(c.Voters)
		time.Sleep(2 * ttl)
		if h.Valid() {
			c.Fatal("a believes that it has the lock, without a leader")
		}
		c.Forwarders[0].Host.Crash() // the agent restarts, or it would name the hold until it is released
		c.Forwarders[0].Host.Restart()
		restartAll(c.Voters)
		c.WaitLeader(time.Minute)
		c.Wait(time.Minute, "lock without a holder", func() bool {
			i, found := c.info("job")
			return found && len(i.Holder.GetSession()) == 0
		})
		if _, err := b.TryLock(ctx, "job"); !errors.Is(err, raftlock.ErrHeld) {
			c.Fatal("another host may run the job again: %v", err)
		}
		time.Sleep(began + least - c.W.Now() - time.Second)
		if _, err := b.TryLock(ctx, "job"); !errors.Is(err, raftlock.ErrHeld) {
			c.Fatal("another host may run the job again before its time is over: %v", err)
		}
		c.take(c.queue(ctx, b, "job"), time.Minute)
	})
}

// Readers take a lock again and again, so that there is always one. A writer waits only for
// those that read when it came.
func TestStoryWriterAmongReaders(t *testing.T) {
	story(t, func(c *Cluster) {
		const reads = 300 * time.Millisecond
		stop, halt := context.WithCancel(context.Background())
		defer halt()
		var readers sync.WaitGroup
		together := 0
		for i, name := range []string{"a", "b", "c", "d"} {
			a := c.open(c.Forwarders[i%2], name, 10*time.Second)
			readers.Go(func() {
				time.Sleep(time.Duration(i) * reads / 4)
				for stop.Err() == nil {
					h := c.share(a, "x")
					time.Sleep(reads)
					_ = h.Unlock(context.Background())
				}
			})
		}
		w := c.open(c.Voters[0], "writer", 10*time.Second)
		for range 20 {
			time.Sleep(time.Second)
			if i, _ := c.info("x"); i.Holders > 1 {
				together++
			}
			began := c.W.Now()
			h := c.lock(w, "x")
			if took := c.W.Now() - began; took > reads+200*time.Millisecond {
				c.Fatal("the writer waited for %v", took)
			}
			c.must("unlock", h.Unlock(context.Background()))
		}
		halt()
		readers.Wait()
		if together < 15 {
			c.Fatal("readers read together only %d times", together)
		}
		c.Settled(time.Minute)
	})
}

// A reader becomes the writer, and something breaks on the way. The reader is told the new
// token once all is well. Nobody reads meanwhile.
func TestStoryUpgradeWhileLinksBreak(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx := context.Background()
		m := c.Forwarders[0]
		a, b := c.open(m, "a", 30*time.Second), c.open(c.Forwarders[1], "b", 30*time.Second)
		for _, fault := range []frameFault{
			{"", "a/convert", Cut},
			{"", "link-up/propose/convert", Cut},
			{"", "link-up/propose/convert", RestartFrom},
			{"link-up/propose/convert", "link-down/proposed", Cut},
			{"link-up/propose/convert", "link-down/proposed", RestartTo},
			{"", "a-down/converted", Cut},
			{"", "a-down/converted", RestartFrom},
		} {
			h := c.share(a, "x")
			struck := c.strike(fault)
			c.must("upgrade, "+fault.kind, h.Upgrade(ctx))
			if _, _, token := h.grant(); !struck() || !h.Valid() || token <= h.Token || h.Lock.Shared() {
				c.Fatal("%v at %s: %v; token %d after %d, valid: %v", fault.action, fault.kind, struck(), token, h.Token, h.Valid())
			}
			if _, err := b.TryLock(ctx, "x"); !errors.Is(err, raftlock.ErrHeld) {
				c.Fatal("another one beside the writer: %v", err)
			}
			c.must("downgrade", h.Downgrade(ctx))
			other := c.share(b, "x")
			if _, _, token := h.grant(); token != other.Token {
				c.Fatal("the readers have the tokens %d and %d", token, other.Token)
			}
			if err := h.Upgrade(ctx); !errors.Is(err, raftlock.ErrHeld) {
				c.Fatal("upgraded beside another reader: %v", err)
			}
			c.must("unlock", h.Unlock(ctx))
			c.must("unlock", other.Unlock(ctx))
		}
		c.W.OnFrame(nil)
		c.Settled(time.Minute)
	})
}
