package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

func plainFor(owner string, ttl, wait time.Duration) *api.AcquireRequest {
	q := &api.AcquireRequest{Lock: "x", Owner: owner, TtlNanos: proto.Uint64(uint64(ttl))}
	if wait > 0 {
		q.WaitNanos = proto.Uint64(uint64(wait))
	}
	return q
}

// withID gives an acquire a request id.
func withID(id string, q *api.AcquireRequest) *api.AcquireRequest {
	q.RequestId = id
	return q
}

// One owner sends requests without a session through two agents. The test checks what the
// callers are told.
func TestStoryPlainAPI(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 10 * time.Second
		ctx := context.Background()
		f1, f2 := c.Forwarders[0], c.Forwarders[1]
		a, b := c.plainAPI(f1), c.plainAPI(f2)
		before := f1.Host.Clock()()
		r, err := a.Acquire(ctx, withID("r", plainFor("o", ttl, 0)))
		c.must("acquire", err)
		token := r.Lock.Token
		if v := time.Duration(r.Lock.DeadlineNanos); v < before+ttl*98/100 || v > f1.Host.Clock()()+ttl*98/100 {
			c.Fatal("the holder deadline is %v after the request", v-before)
		}
		r2, err := b.Acquire(ctx, withID("r", plainFor("o", ttl/2, 0)))
		c.must("acquire elsewhere, for less", err)
		if r2.Lock.Token != token || time.Duration(r2.Lock.TtlNanos) != ttl {
			c.Fatal("answered %v", r2.Lock)
		}
		_, err = b.Acquire(ctx, plainFor("p", ttl, 0))
		if i := c.refusedFor("held", err, "HELD", "no"); i.Metadata["holder_owner"] != "o" || i.Metadata["holder_token"] != number(token) {
			c.Fatal("the holder is told as %v", i.Metadata)
		}
		got, err := b.Get(ctx, &api.GetRequest{Lock: "x"})
		c.must("get", err)
		if left := time.Duration(got.Lock.GetLeaseLeftNanos()); left < ttl/2 || left > ttl*102/100 || len(got.Lock.Holder.Session) != 0 {
			c.Fatal("read %v", got.Lock)
		}
		n, err := b.Renew(ctx, &api.RenewRequest{Lock: "x", Owner: "o", TtlNanos: proto.Uint64(uint64(2 * ttl))})
		c.must("renew", err)
		if n.Lock.Token != token || time.Duration(n.Lock.TtlNanos) != 2*ttl {
			c.Fatal("renewed %v", n.Lock)
		}
		_, err = a.Renew(ctx, &api.RenewRequest{Lock: "x", Owner: "p"})
		c.refusedFor("renewed by another", err, "NOT_OWNER", "no")
		_, err = a.Renew(ctx, &api.RenewRequest{Lock: "x", Owner: "o", Token: token + 1})
		c.refusedFor("renewed with another token", err, "STALE_TOKEN", "no")
		l, err := a.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "o", Token: token})
		c.must("release", err)
		if l.Lock.Token != token || time.Duration(l.Lock.TtlNanos) != 2*ttl || l.Lock.DeadlineNanos != 0 {
			c.Fatal("released %v", l.Lock)
		}
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "o"})
		c.refusedFor("released again", err, "NOT_HELD", "no")
	})
}

// A caller's waiting time is over. If the cluster knows that nothing is left of the wait,
// the answer is HELD, and not applied. If nobody can know that, the answer is "applied:
// unknown". In that case too, nothing is left of the wait in the end.
func TestStoryPlainWaitIsOver(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx := context.Background()
		a, b := c.plainAPI(c.Forwarders[0]), c.plainAPI(c.Forwarders[1])
		_, err := a.Acquire(ctx, plainFor("o", time.Minute, 0))
		c.must("acquire", err)
		began := c.W.Now()
		_, err = b.Acquire(ctx, plainFor("p", 30*time.Second, 2*time.Second))
		c.refusedFor("the wait is over", err, "HELD", "no")
		if text := status.Convert(err).Message(); !strings.HasSuffix(text, "; try again later, or wait longer") {
			c.Fatal("who has waited is told: %s", text)
		}
		if took := c.W.Now() - began; took < 2*time.Second || took > 3*time.Second || c.waiters("x") != 0 {
			c.Fatal("told after %v, with %d waiters left", took, c.waiters("x"))
		}
		told := make(chan error, 1)
		go func() {
			_, err := b.Acquire(ctx, plainFor("p", 30*time.Second, 3*time.Second))
			told <- err
		}()
		c.Wait(time.Second, "p waits", func() bool { return c.waiters("x") == 1 })
		c.splitVoters()
		c.refusedFor("nobody knows", <-told, "NO_QUORUM", "unknown")
		c.W.Net.Heal()
		c.Wait(20*time.Second, "the cancel is applied", func() bool { return c.token("x") != 0 && c.waiters("x") == 0 })
		_, err = a.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "o"})
		c.must("release", err)
		if c.token("x") != 0 {
			c.Fatal("granted to who was told nothing")
		}
	})
}

// A wait limits only the time in the queue. Here it is shorter than the time that an answer takes.
func TestStoryPlainShortWait(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, b := context.Background(), c.plainAPI(c.Forwarders[1])
		c.W.Net.SetDelay(50*time.Millisecond, 50*time.Millisecond)
		r, err := b.Acquire(ctx, plainFor("o", time.Minute, time.Nanosecond))
		c.must("acquire a free lock", err)
		if time.Duration(r.Lock.TtlNanos) != time.Minute {
			c.Fatal("answered %v", r.Lock)
		}
		_, err = b.Acquire(ctx, plainFor("p", time.Minute, time.Millisecond))
		if i := c.refusedFor("acquire a held lock", err, "HELD", "no"); i.Metadata["holder_owner"] != "o" || c.waiters("x") != 0 {
			c.Fatal("told %v, with %d waiters left", i.Metadata, c.waiters("x"))
		}

		// The lock is released between the first try and the cancel.
		told := make(chan error, 1)
		go func() {
			_, err := b.Acquire(ctx, plainFor("p", time.Minute, time.Millisecond))
			told <- err
		}()
		time.Sleep(10 * time.Millisecond)
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "o", Token: r.Lock.Token})
		c.must("release", err)
		if c.refusedFor("granted too late", <-told, "HELD", "unknown"); c.token("x") != 0 {
			c.Fatal("the late grant was kept")
		}
	})
}

// Without a quorum, a short wait ends in bounded time, although its caller would wait for an hour.
func TestStoryPlainShortWaitWithoutQuorum(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		b := c.plainAPI(c.Forwarders[1])
		c.splitVoters()
		// The second call is quick, because the agent knows of the outage by then.
		for _, limit := range []time.Duration{11 * time.Second, time.Second} {
			began := c.W.Now()
			_, err := b.Acquire(ctx, plainFor("p", time.Minute, time.Millisecond))
			if took := c.W.Now() - began; !strings.HasPrefix(status.Convert(err).Message(), "no quorum") || took > limit {
				c.Fatal("told after %v: %v", took, err)
			}
		}
		c.W.Net.Heal()
	})
}

// A plain hold is revoked. It can no longer be renewed, and its owner is never told a later
// deadline than before.
func TestStoryPlainRevoked(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 5 * time.Second
		ctx := context.Background()
		m := c.Forwarders[0]
		a := c.plainAPI(m)
		r, err := a.Acquire(ctx, withID("r", plainFor("o", ttl, 0)))
		c.must("acquire", err)
		c.plain(m, &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: "x", Token: r.Lock.Token, By: "test"}}})
		_, err = a.Acquire(ctx, withID("r", plainFor("o", ttl, 0)))
		c.refusedFor("acquired again", err, "REVOKED", "no")
		_, err = a.Renew(ctx, &api.RenewRequest{Lock: "x", Owner: "o"})
		c.refusedFor("renewed", err, "REVOKED", "no")
		next, err := c.plainAPI(c.Forwarders[1]).Acquire(ctx, plainFor("p", ttl, time.Minute))
		c.must("acquire after it", err)
		if now := m.Host.Clock()(); now < time.Duration(r.Lock.DeadlineNanos) || next.Lock.Token <= r.Lock.Token {
			c.Fatal("granted %v before the holder deadline, with token %d after %d", time.Duration(r.Lock.DeadlineNanos)-now, next.Lock.Token, r.Lock.Token)
		}
	})
}
