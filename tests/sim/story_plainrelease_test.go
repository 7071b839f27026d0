package sim

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// An owner releases a shared lock, and the answer is lost. Before the agent sends the release again,
// the owner takes the lock again, with the token that all who share it have. The second copy of the
// release must not end this hold.
func TestStoryPlainReleaseComesAgain(t *testing.T) {
	story(t, func(c *Cluster) {
		fa, fb := c.Forwarders[0], c.Forwarders[1]
		a, b := c.plainAPI(fa), c.plainAPI(fb)
		c.sharePlain(b, "other")
		first := c.sharePlain(a, "o")
		var sent atomic.Bool
		lost := make(chan struct{})
		c.W.OnFrame(func(f *Frame) Action {
			switch {
			case f.Kind == "link-up/propose/plain_release":
				sent.Store(true)
			case f.Kind == "link-down/proposed" && f.To == fa.Host.Name && sent.CompareAndSwap(true, false):
				close(lost)
				return Cut
			}
			return Deliver
		})
		released := make(chan error, 1)
		go func() {
			_, err := a.Release(context.Background(), &api.ReleaseRequest{Lock: "x", Owner: "o", Token: first.Token})
			released <- err
		}()
		<-lost
		undo := c.W.Net.Isolate(fa.Host)
		c.W.OnFrame(nil)
		if again := c.sharePlain(b, "o"); again.Token != first.Token {
			c.Fatal("shared with token %d, and then with %d", first.Token, again.Token)
		}
		undo()
		c.must("release", <-released)
		if i, _ := c.info("x"); i.Holders != 2 {
			c.Fatal("%d share the lock, not 2: the release was applied twice", i.Holders)
		}
	})
}

// A release is held up on its way to the leader, so its caller gives up. The owner releases the lock
// through another agent, and takes it again. Then the first release arrives. It must not end this hold.
func TestStoryPlainReleaseComesLate(t *testing.T) {
	story(t, func(c *Cluster) {
		fa, fb := c.Forwarders[0], c.Forwarders[1]
		a, b := c.plainAPI(fa), c.plainAPI(fb)
		c.sharePlain(b, "other")
		q := &api.ReleaseRequest{Lock: "x", Owner: "o", Token: c.sharePlain(a, "o").Token}
		sent := c.W.FrameCounts()["link-up/propose/plain_release"]
		undo := c.W.Net.Cut(fa.Host, c.Leader().Host)
		ctx, giveUp := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer giveUp()
		_, err := a.Release(ctx, q)
		synctest.Wait() // the agent goes on without the caller, and sends it a second time
		if n := c.W.FrameCounts()["link-up/propose/plain_release"]; err == nil || n != sent+2 {
			c.Fatal("the release was sent %d times, and its caller was told %v", n-sent, err)
		}
		_, err = b.Release(context.Background(), q)
		c.must("release through another agent", err)
		if again := c.sharePlain(b, "o"); again.Token != q.Token {
			c.Fatal("shared with token %d, and then with %d", q.Token, again.Token)
		}
		undo()
		c.sharePlain(a, "third") // comes after the release, on the same link
		time.Sleep(time.Second)  // the agent could send the release once more
		if i, _ := c.info("x"); i.Holders != 3 {
			c.Fatal("%d share the lock, not 3: the late release has ended a hold", i.Holders)
		}
	})
}

// A release with a token times out, because its agent reaches no leader. The agent finishes it later.
func TestStoryPlainReleaseOutlastsItsTimeout(t *testing.T) {
	story(t, func(c *Cluster) {
		host := c.Forwarders[0]
		a := c.plainAPI(host)
		for _, owner := range []string{"o", ""} {
			held, err := a.Acquire(context.Background(), plainFor("o", time.Hour, time.Minute))
			c.must("acquire after the last release", err)
			undo := c.W.Net.Isolate(host.Host)
			time.Sleep(20 * time.Second)
			ctx, stop := context.WithTimeout(context.Background(), time.Second)
			_, err = a.Release(ctx, &api.ReleaseRequest{Lock: "x", Owner: owner, Token: held.Lock.Token})
			stop()
			c.refusedFor("release", err, "NO_QUORUM", "unknown")
			time.Sleep(20 * time.Second)
			undo()
			c.Wait(time.Minute, "the release", func() bool { _, taken := c.info("x"); return !taken })
		}
	})
}
