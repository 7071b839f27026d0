package sim

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/status"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// acquiring sends an acquire in the background, and gives it time to begin its wait. The token is 0 after an error.
func acquiring(a api.RaftLockServer, q *api.AcquireRequest) <-chan uint64 {
	token := make(chan uint64, 1)
	go func() {
		r, _ := a.Acquire(context.Background(), q)
		token <- r.GetLock().GetToken()
	}()
	time.Sleep(500 * time.Millisecond)
	return token
}

// An owner's second acquire waits outside the queue. It sends nothing meanwhile, so it does not keep the first
// one's lease alive, and an election does not end it.
func TestStoryPlainOwnerWaitsForItself(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 40 * time.Second
		ctx := context.Background()
		a, b := c.plainAPI(c.Forwarders[0]), c.plainAPI(c.Forwarders[1])
		first, err := a.Acquire(ctx, plainFor("o", ttl, 0))
		c.must("acquire", err)
		began := c.W.Now()
		_, err = a.Acquire(ctx, plainFor("o", ttl, 0))
		c.refusedFor("a second try", err, "HELD", "no")
		_, err = b.Acquire(ctx, plainFor("o", ttl, time.Second))
		c.refusedFor("a second acquire with a short wait", err, "HELD", "no")

		second := acquiring(b, plainFor("o", time.Hour, time.Hour))
		const acquires = "link-up/propose/plain_acquire"
		sent := c.W.FrameCounts()[acquires]
		time.Sleep(15 * time.Second)
		if more := c.W.FrameCounts()[acquires] - sent; sent == 0 || more != 0 || c.waiters("x") != 0 {
			c.Fatal("%d acquires were sent after the first %d, and %d wait in the queue", more, sent, c.waiters("x"))
		}
		leader := c.Leader().Host
		leader.Crash()
		leader.RestartAfter(time.Second)
		token := <-second
		if took := c.W.Now() - began; token <= first.Lock.Token || took < ttl || took > ttl+15*time.Second {
			c.Fatal("token %d is granted %v after token %d", token, took, first.Lock.Token)
		}

		third, other := acquiring(a, plainFor("o", ttl, time.Hour)), acquiring(a, plainFor("p", ttl, time.Hour))
		for _, next := range []<-chan uint64{other, third} {
			_, err = a.Release(ctx, &api.ReleaseRequest{Lock: "x", Token: token})
			c.must("release", err)
			released, before := c.W.Now(), token
			if token = <-next; token <= before || c.W.Now()-released > time.Second {
				c.Fatal("token %d is granted %v after the release of %d", token, c.W.Now()-released, before)
			}
		}
	})
}

// A waiter's agent restarts. The repeat has the first request's place, and no second one.
func TestStoryPlainWaitIsRepeatedAfterARestart(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx, m := context.Background(), c.Forwarders[0]
		b := c.plainAPI(c.Forwarders[1])
		h, err := b.Acquire(ctx, plainFor("h", time.Minute, 0))
		c.must("acquire of h", err)
		q := withID("r", plainFor("", time.Minute, time.Minute))
		first := acquiring(c.plainAPI(m), q)
		behind := acquiring(b, plainFor("p", time.Minute, time.Minute))
		m.Host.Crash()
		m.Host.RestartAfter(time.Second)
		<-first
		time.Sleep(3 * time.Second)
		again := acquiring(c.plainAPI(m), q)
		if n := c.waiters("x"); n != 2 {
			c.Fatal("%d wait, want 2", n)
		}
		token := h.Lock.Token
		for _, next := range []<-chan uint64{again, behind} {
			_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Token: token})
			c.must("release", err)
			if token++; <-next != token {
				c.Fatal("token %d went to somebody else", token)
			}
		}
	})
}

// Callers name no owner, and renew and release by the token.
func TestStoryPlainWithoutAnOwner(t *testing.T) {
	story(t, func(c *Cluster) {
		ctx := context.Background()
		a, b := c.plainAPI(c.Forwarders[0]), c.plainAPI(c.Forwarders[1])
		permit := func(at api.RaftLockServer, id string) *api.PlainLock {
			r, err := at.Take(ctx, &api.TakeRequest{Acquire: withID(id, plainFor("", time.Minute, 0)), Terms: &api.Terms{Mode: api.Mode_MODE_PERMIT, Permits: 3}})
			c.must("take a permit", err)
			return r.Lock
		}
		named, again, one, two := permit(a, "r"), permit(b, "r"), permit(a, ""), permit(a, "")
		if again.Owner != named.Owner || again.Token != named.Token || one.Owner == two.Owner || one.Owner == "" {
			c.Fatal("got %v, its repeat %v, and without ids %v and %v", named, again, one, two)
		}
		for i, l := range []*api.PlainLock{two, named, one} {
			renewed, err := b.Renew(ctx, &api.RenewRequest{Lock: "x", Token: l.Token})
			c.must("renew", err)
			released, err := b.Release(ctx, &api.ReleaseRequest{Lock: "x", Token: l.Token})
			c.must("release", err)
			if renewed.Lock.Owner != l.Owner || released.Lock.Owner != l.Owner {
				c.Fatal("renewed %v and released %v, want %v", renewed, released, l)
			}
			_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Token: l.Token})
			c.refusedFor("a second release", err, []string{"STALE_TOKEN", "STALE_TOKEN", "NOT_HELD"}[i], "no")
		}

		_, err := b.Release(ctx, &api.ReleaseRequest{Lock: "x"})
		c.refusedFor("neither owner nor token", err, "INVALID", "no")
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "x", Token: c.sharePlain(a, "").Token})
		if c.refusedFor("a shared lock", err, "INVALID", "no"); !strings.Contains(status.Convert(err).Message(), "owner") {
			c.Fatal("the refusal does not ask for the owner: %v", err)
		}
		c.lock(c.open(c.Forwarders[0], "app", time.Minute), "y")
		_, err = b.Release(ctx, &api.ReleaseRequest{Lock: "y", Token: c.token("y")})
		c.refusedFor("a session's lock", err, "NOT_OWNER", "no")
	})
}

// Callers send their release while there is no leader, and leave.
func TestStoryPlainReleaseOutlastsAnOutage(t *testing.T) {
	for name, owner := range map[string]string{"with the owner": "o", "by the token alone": ""} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				a := c.plainAPI(c.Forwarders[0])
				r, err := a.Acquire(context.Background(), plainFor("o", time.Hour, 0))
				c.must("acquire", err)
				c.splitVoters()
				time.Sleep(5 * time.Second)
				ctx, leave := context.WithCancel(context.Background())
				time.AfterFunc(time.Millisecond, leave)
				if _, err = a.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: owner, Token: r.Lock.Token}); err == nil {
					c.Fatal("released without a quorum")
				}
				time.Sleep(30 * time.Second)
				c.W.Net.Heal()
				c.WaitLeader(time.Minute)
				a.Wait()
				if token := c.token("x"); token != 0 {
					c.Fatal("the lock is still held with token %d", token)
				}
			})
		})
	}
}

// A member of a new cluster never reaches the leader, and the cluster has the newest version all the same. So an
// owner has one acquire at a time, also under the next leader.
func TestStoryPlainOwnerInANewClusterThatLacksAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(New(t, setting(t, "RAFTLOCK_SEED", 1)), ClusterConfig{Voters: 5, Forwarders: 2})
		defer c.Close()
		lost := c.Voters[4].Host.Name
		c.W.OnFrame(func(f *Frame) Action {
			if f.From == lost && (strings.HasPrefix(f.Kind, "link-up/") || strings.HasPrefix(f.Kind, "raft/")) {
				return Cut
			}
			return Deliver
		})
		c.Wait(2*time.Minute, "a leader", func() bool { return c.Leader() != nil })
		a, b := c.plainAPI(c.Forwarders[0]), c.plainAPI(c.Forwarders[1])
		one, two := acquiring(a, plainFor("o", time.Hour, time.Hour)), acquiring(b, plainFor("o", time.Hour, time.Hour))
		var token uint64
		select {
		case token = <-one:
		case token = <-two:
			two = one
		}
		leader := c.Leader().Host
		leader.Crash()
		leader.RestartAfter(time.Second)
		time.Sleep(30 * time.Second)
		_, err := b.Acquire(context.Background(), plainFor("o", time.Hour, 0))
		c.refusedFor("a try", err, "HELD", "no")
		if version := c.version(); token == 0 || len(two) > 0 || version != command.VersionNewest {
			c.Fatal("at version %d, one acquire has token %d, and the other has ended: %t", version, token, len(two) > 0)
		}
		_, err = b.Release(context.Background(), &api.ReleaseRequest{Lock: "x", Token: token})
		c.must("release", err)
		if next := <-two; next <= token {
			c.Fatal("token %d is granted after %d", next, token)
		}
		c.W.OnFrame(nil)
		c.waitNewest(time.Minute)
	})
}
