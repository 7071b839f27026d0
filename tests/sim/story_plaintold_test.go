package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// toldUntilV checks the lock's previous owner, which the agent of m had told a holder deadline.
// It fails the run if the lock was granted to the next owner before the holder deadline.
func (c *Cluster) toldUntilV(m *Member, told, next *api.PlainLock) {
	if now, v := m.Host.Clock()(), time.Duration(told.DeadlineNanos); now < v {
		c.Fatal("token %d is granted %v before the holder deadline of token %d, which its owner was told", next.Token, v-now, told.Token)
	}
}

// A caller repeats a request with the same id at the same agent. The documentation says that
// this is safe. The repeated request ends without an answer. The hold that the first request
// got must stay as it was reported.
func TestStoryPlainRepetitionTakesNothingBack(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, m := context.Background(), c.Forwarders[0]
		a := c.plainAPI(m)
		q := plainFor("o", 30*time.Second, 3*time.Second)
		q.RequestId = "r"
		first, err := a.Acquire(ctx, q)
		c.must("acquire", err)
		c.splitVoters()
		_, err = a.Acquire(ctx, q)
		c.refusedFor("repeated without a quorum", err, "NO_QUORUM", "unknown")
		c.W.Net.Heal()
		next, err := c.plainAPI(c.Forwarders[1]).Acquire(ctx, plainFor("p", 30*time.Second, time.Minute))
		c.must("acquire of another owner", err)
		c.toldUntilV(m, first.Lock, next.Lock)
	})
}

// A caller gives up on an agent that is cut off, and sends the request with the same id to
// another agent. The first agent's cancel arrives late. It must not shorten the hold that
// the second agent has reported.
func TestStoryPlainLateCancelElsewhere(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 30 * time.Second
		ctx := context.Background()
		fa, fb := c.Forwarders[0], c.Forwarders[1]
		a, b := c.plainAPI(fa), c.plainAPI(fb)
		h, err := b.Acquire(ctx, plainFor("h", ttl, 0))
		c.must("acquire of h", err)
		q := plainFor("o", ttl, 20*time.Second)
		q.RequestId = "r"
		actx, leave := context.WithCancel(ctx)
		gone := make(chan struct{})
		go func() { defer close(gone); _, _ = a.Acquire(actx, q) }()
		c.Wait(time.Second, "o waits", func() bool { return c.waiters("x") == 1 })
		var rest []*Host
		for _, m := range append(c.Voters, c.Forwarders[1:]...) {
			rest = append(rest, m.Host)
		}
		c.W.Net.Partition([]*Host{fa.Host}, rest)
		leave()
		<-gone
		released := make(chan error, 1)
		go func() {
			time.Sleep(time.Second) // by now o waits at the other agent
			_, err := b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h", Token: h.Lock.Token})
			released <- err
		}()
		told, err := b.Acquire(ctx, q)
		c.must("acquire of o by the other agent", err)
		c.must("release of h", <-released)
		c.W.Net.Heal()
		next, err := b.Acquire(ctx, plainFor("p", ttl, time.Minute))
		c.must("acquire of p", err)
		c.toldUntilV(fb, told.Lock, next.Lock)
	})
}

// A request waits at an agent that is then cut off, and so cannot cancel it. The caller
// repeats the request with the same id at another agent. The repeated request takes the
// first one's place in the queue, before requests that came later.
func TestStoryPlainKeepsItsPlaceElsewhere(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 30 * time.Second
		ctx := context.Background()
		fa, fb := c.Forwarders[0], c.Forwarders[1]
		a, b := c.plainAPI(fa), c.plainAPI(fb)
		h, err := b.Acquire(ctx, plainFor("h", ttl, 0))
		c.must("acquire of h", err)
		waits := func(at interface {
			Acquire(context.Context, *api.AcquireRequest) (*api.AcquireResponse, error)
		}, owner string, waiters uint64) <-chan uint64 {
			q := plainFor(owner, ttl, 20*time.Second)
			q.RequestId = "r"
			got := make(chan uint64, 1)
			go func() {
				r, _ := at.Acquire(ctx, q)
				got <- r.GetLock().GetToken()
			}()
			time.Sleep(500 * time.Millisecond)
			if n := c.waiters("x"); n != waiters {
				c.Fatal("%d wait after the request of %s, want %d", n, owner, waiters)
			}
			return got
		}
		first := waits(a, "o", 1)
		other := waits(b, "p", 2)
		var rest []*Host
		for _, m := range append(c.Voters, c.Forwarders[1:]...) {
			rest = append(rest, m.Host)
		}
		c.W.Net.Partition([]*Host{fa.Host}, rest)
		again := waits(b, "o", 2)
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h", Token: h.Lock.Token})
		c.must("release of h", err)
		token := <-again
		if token != h.Lock.Token+1 {
			c.Fatal("token %d is granted to the repetition, after %d", token, h.Lock.Token)
		}
		c.W.Net.Heal()
		if got := <-first; got != token {
			c.Fatal("the first caller was told token %d, the second %d", got, token)
		}
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "o", Token: token})
		c.must("release of o", err)
		if got := <-other; got <= token {
			c.Fatal("token %d is granted after %d", got, token)
		}
	})
}

// When a release names no version, its agent has to read the lock first. Such reads have
// slots of their own, so any number of other reads from this agent cannot keep them out.
func TestStoryUpkeepReadsHaveTheirOwnSlots(t *testing.T) {
	story(t, func(c *Cluster) {
		agent := c.linked("raw")
		defer agent.Close()
		const crowd = 1000
		var batch []*link.Up
		for id := range uint64(crowd + 1) {
			batch = append(batch, &link.Up{Frame: &linkpb.Up_Query{Query: &linkpb.Query{
				Id: id, Upkeep: id == crowd, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "x"}},
			}}})
		}
		c.must("send", agent.conn.Send(batch))
		refused := 0
		c.Wait(time.Second, "all answers", func() bool { return len(agent.Got()) == crowd+1 })
		for _, f := range agent.Got() {
			switch q := f.GetQuery(); {
			case q.Id == crowd && !q.Ok:
				c.Fatal("the read of a release: %s", q.Detail)
			case !q.Ok:
				refused++
			}
		}
		if refused == 0 {
			c.Fatal("no crowd")
		}
	})
}

// A plain request with a very short TTL waits. Its renewals must not fill the log, so the
// TTL is raised, and the answer says so. A TTL below the minimum is still refused.
func TestStoryPlainWaitOfAShortTTL(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, m := context.Background(), c.Forwarders[0]
		a := c.plainAPI(m)
		_, err := a.Acquire(ctx, plainFor("h", time.Minute, 0))
		c.must("acquire of h", err)
		_, err = a.Acquire(ctx, plainFor("o", 100*time.Millisecond, time.Minute))
		c.refusedFor("a TTL below the least", err, "INVALID", "no")
		told := make(chan *api.AcquireResponse, 1)
		go func() {
			r, _ := a.Acquire(ctx, plainFor("o", 200*time.Millisecond, time.Minute))
			told <- r
		}()
		c.Wait(time.Second, "o waits", func() bool { return c.waiters("x") == 1 })
		before := c.Checks.Count("renewed plain")
		time.Sleep(10 * time.Second)
		if n := c.Checks.Count("renewed plain") - before; n < 20 || n > 40 {
			c.Fatal("renewed %d times in 10 s", n)
		}
		_, err = a.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "h"})
		c.must("release of h", err)
		if r := <-told; time.Duration(r.GetLock().GetTtlNanos()) != time.Second {
			c.Fatal("told %v", r)
		}
	})
}

// A free lock is granted with a wait's short lease, which ends before the agent hears of it. Another
// owner has the lock in between. The caller is then told a new grant, never the expired one.
func TestStoryPlainGrantExpiresUnheard(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 10 * time.Second
		ctx, m := context.Background(), c.Forwarders[0]
		a, b := c.plainAPI(m), c.plainAPI(c.Forwarders[1])
		_, err := a.Acquire(ctx, &api.AcquireRequest{Lock: "opens the link", Owner: "o"})
		c.must("acquire of another lock", err)
		hearAgain := c.W.Net.Deafen(m.Host)
		told := make(chan uint64, 1)
		go func() {
			r, _ := a.Acquire(ctx, plainFor("o", ttl, 100*time.Millisecond))
			told <- r.GetLock().GetToken()
		}()
		time.Sleep(500 * time.Millisecond)
		_, err = b.Acquire(ctx, plainFor("p", ttl, 0))
		c.refusedFor("acquire during the unheard grant", err, "HELD", "no")
		between, err := b.Acquire(ctx, plainFor("p", ttl, 3*time.Second))
		c.must("acquire of p", err)
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: "p", Token: between.Lock.Token})
		c.must("release of p", err)
		hearAgain()
		if token := <-told; token <= between.Lock.Token {
			c.Fatal("o is told token %d, after p had %d", token, between.Lock.Token)
		}
	})
}
