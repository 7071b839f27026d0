package sim

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func oneForwarder(cfg *ClusterConfig) { cfg.Voters, cfg.Forwarders = 3, 1 }

// plainAPIOf is plainAPI for the requests of one process.
func (c *Cluster) plainAPIOf(a *App) *service.API {
	return service.New(a.m.Agent(), service.Config{
		Clock: a.m.Host.Clock(), Wall: time.Now, Rand: rand.Reader, Log: slog.New(slog.DiscardHandler),
		Identity: func(context.Context) (string, bool) { return "uid:1000", true },
		Peer:     func(context.Context) (session.Peer, bool) { return process{a}, true },
	})
}

// A drain follows the agent's restart at once, before a job has reconnected. It waits for the job, and spares it.
// A process that does not come back delays it only for some seconds.
func TestStoryDrainRightAfterARestart(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Forwarders[0]
		job, paused := c.open(m, "job", time.Hour), c.open(m, "paused", time.Hour)
		outer := c.lock(job, "outer")
		job.Stop()
		paused.Stop()
		m.Host.Crash()
		m.Host.Restart()
		c.Wait(time.Minute, "link", func() bool { return m.Agent() != nil && m.Agent().Reach() == api.Reason_REASON_OK })
		if r := c.drain(m); r.Ready {
			c.Fatal("it can be stopped before the job has reconnected: %v", r)
		}
		job.Continue()
		inner := c.lock(job, "inner")
		c.must("release inner", inner.Unlock(context.Background()))
		c.must("release outer", outer.Unlock(context.Background()))
		c.Wait(10*time.Second, "end of the drain", func() bool { return c.drain(m).Ready })
		paused.Continue()
	}, oneForwarder)
}

// Only a restart is a reason to wait for holders. A leader that does not answer is none.
func TestStoryDrainLongAfterTheStartWaitsForNobody(t *testing.T) {
	story(t, func(c *Cluster) {
		time.Sleep(10 * time.Second)
		powerOffAll(c.Voters)
		if r := c.drain(c.Forwarders[0]); !r.Ready {
			c.Fatal("an idle forwarder cannot be stopped: %v", r)
		}
	}, oneForwarder)
}

// A job gets plain locks during a drain, and others do not. Its request counts as a hold until it is
// answered or queued.
func TestStoryDrainSparesPlainRequestsOfAHolder(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, m := context.Background(), c.Forwarders[0]
		job, idle := c.open(m, "job", time.Hour), c.open(m, "idle", time.Hour)
		outer := c.lock(job, "outer")
		c.drain(m)
		for name, caller := range map[string]*service.API{"another process": c.plainAPIOf(idle), "TCP": c.plainAPI(m)} {
			_, err := caller.Acquire(ctx, plainFor("other", time.Minute, 0))
			c.refusedFor(name, err, "QUEUE_FULL", "no")
		}
		_, err := c.plainAPIOf(job).Acquire(ctx, plainFor("job", time.Minute, 0))
		c.must("the job's plain lock", err)
		var waiting sync.WaitGroup
		defer waiting.Wait()
		waiting.Go(func() { _, _ = c.plainAPIOf(job).Acquire(ctx, plainFor("second", time.Minute, 10*time.Second)) })
		c.Wait(time.Minute, "waiter", func() bool { return c.drain(m).Waits == 1 })
		c.must("release outer", outer.Unlock(ctx))
		if r := c.drain(m); r.Ready || r.Holds != 1 || r.Held[0].Owner != "job" {
			c.Fatal("drained: %v", r)
		}
		_, err = c.plainAPIOf(job).Acquire(ctx, plainFor("third", time.Minute, 0))
		c.refusedFor("the holder of a plain lock", err, "QUEUE_FULL", "no")
	}, oneForwarder)
}

// A service has taken more new locks than one call revokes. Its older lock goes first, and then the rest.
func TestStoryDrainRevokesOlderLocksFirst(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Forwarders[0]
		app := c.open(m, "service", time.Minute)
		c.lock(app, "z")
		c.drain(m)
		for i := range 260 {
			c.lock(app, fmt.Sprint("new/", i))
		}
		revoke := func() []session.Hold {
			_, err := service.NewAdmin(c.plainAPI(m)).Drain(context.Background(), &api.DrainRequest{Revoke: true})
			c.must("revoke", err)
			return slices.DeleteFunc(m.Agent().Sessions().Holds(), func(h session.Hold) bool { return h.Revoked })
		}
		if left := revoke(); len(left) == 0 || left[len(left)-1].Lock == "z" {
			c.Fatal("not revoked by the first call: %v", left)
		}
		if left := revoke(); len(left) > 0 {
			c.Fatal("not revoked by the second call: %v", left)
		}
		c.Wait(2*time.Minute, "end of the drain", func() bool { return c.drain(m).Ready })
	}, oneForwarder)
}
