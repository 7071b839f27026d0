package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

const linesTTL = 10 * time.Second

func (c *Cluster) revokeLock(name string) {
	_, err := c.Leader().Agent().Plain().Propose(context.Background(), &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{
		Lock: name, Token: c.token(name), By: "story",
	}}})
	c.must("revoke "+name, err)
}

func TestStoryLinesSurviveRestart(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Forwarders[0]
		a, other := c.openLines(m, "a"), c.open(c.Forwarders[1], "other", linesTTL)
		held, first := c.lockByLines(a, line{Name: "held"}), c.lock(other, "queue")
		second := make(chan *lineLock, 1)
		a.app.owned.Go(func() {
			l, _ := a.lock(context.Background(), line{Name: "queue"})
			second <- l
		})
		c.Wait(time.Second, "a waits", func() bool { return c.waiters("queue") == 1 })
		third := c.queue(context.Background(), other, "queue")

		m.Host.Restart()
		time.Sleep(3 * linesTTL)
		if !held.Valid() {
			c.Fatal("the restart has cost the lock")
		}
		c.must("unlock", first.Unlock(context.Background()))
		c.Wait(time.Second, "a is next", func() bool { return len(second) == 1 })
		a.app.Kill()
		c.take(third, 100*time.Millisecond)
	})
}

// The agent's clock is as fast as it may be. The checkers see if the next holder comes before the client's deadline.
func TestStoryLinesPaused(t *testing.T) {
	for name, pause := range map[string]func(*Cluster, *App){
		"while it holds": func(_ *Cluster, a *App) { a.Stop() },
		"after its hello to a restarted agent": func(c *Cluster, a *App) {
			c.at("a/resume", func() { a.Stop() })
			a.m.Host.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				c.Forwarders[0].Host.SetRate(1.01)
				a := c.openLines(c.Forwarders[0], "a")
				held := c.lockByLines(a, line{Name: "x"})
				next := c.queue(context.Background(), c.open(c.Forwarders[1], "b", linesTTL), "x")
				time.Sleep(linesTTL)
				pause(c, a.app)
				c.take(next, 2*linesTTL)
				a.app.Continue()
				time.Sleep(time.Second)
				if held.Valid() {
					c.Fatal("the lock is valid again")
				}
			})
		})
	}
}

// The revocation is lost with the connection, and the client is paused as soon as it is welcomed again.
func TestStoryLinesRevokedWithoutConnection(t *testing.T) {
	story(t, func(c *Cluster) {
		a := c.openLines(c.Forwarders[0], "a")
		revoked, kept := c.lockByLines(a, line{Name: "revoked"}), c.lockByLines(a, line{Name: "kept"})
		next := c.queue(context.Background(), c.open(c.Forwarders[1], "b", linesTTL), "revoked")
		c.W.OnFrame(func(f *Frame) Action {
			if strings.HasPrefix(f.Kind, "a-down/") {
				return Cut
			}
			return Deliver
		})
		c.revokeLock("revoked")
		time.Sleep(linesTTL / 4)
		deadline := revoked.Until()
		c.W.OnFrame(nil)
		c.Wait(linesTTL/2, "a is welcomed", func() bool { return kept.Until() > deadline })
		if revoked.Until() != deadline {
			c.Fatal("the deadline of the revoked hold has moved from %v to %v", deadline, revoked.Until())
		}
		c.take(next, linesTTL)
	})
}

func TestStoryLinesMinimumTime(t *testing.T) {
	story(t, func(c *Cluster) {
		a := c.openLines(c.Forwarders[0], "a")
		c.lockByLines(a, line{Name: "done", HoldAtLeast: new(60_000)}).release(context.Background(), "")

		// The wait times out while its grant is on the way.
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		c.at("a-down/answer", cancel)
		if _, err := a.lock(ctx, line{Name: "not begun", HoldAtLeast: new(60_000)}); err == nil {
			c.Fatal("the wait did not time out")
		}
		time.Sleep(time.Second)
		if done, notBegun := c.token("done"), c.token("not begun"); done == 0 || notBegun != 0 {
			c.Fatal("the job that is done is kept with token %d, and the one that has not begun with %d", done, notBegun)
		}
	})
}

// There are many more requests than the log keeps answers for.
func TestStoryLinesAskAtOnce(t *testing.T) {
	story(t, func(c *Cluster) {
		const n = 2 * command.AnswersMax
		a := c.openLines(c.Forwarders[0], "a")
		c.lockByLines(a, line{Name: "x"})
		reasons := make(chan error, n)
		for range n {
			a.app.owned.Go(func() {
				_, err := a.await(a.over, line{Name: "x", Try: true})
				reasons <- err
			})
		}
		for range n {
			if err := <-reasons; err == nil || err.Error() != "HELD" {
				c.Fatal("a try got %v", err)
			}
		}
	}, func(cfg *ClusterConfig) { cfg.CheckEvery = 100 })
}

func TestStoryLinesTraces(t *testing.T) {
	traced(t, func(c *Cluster, r *tracetest.SpanRecorder) {
		a := c.openLines(c.Forwarders[0], "a")
		_, span := work(c, "work")
		parent, _ := tracing.Format(span.SpanContext())
		c.lockByLines(a, line{Name: "x", Traceparent: parent}).release(context.Background(), parent)
		span.End()
		time.Sleep(time.Second)
		if got := lines(r, span); strings.Count(got, "serve("+commitStory+")") != 2 {
			c.Fatal("an acquire and a release have the trace %s", got)
		}
	})
}
