package sim

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// The process that opened a session dies, while a process that joined it lives. The
// heartbeats of that process keep the session alive, also through an election. When the last
// process dies, the session ends at once.
func TestStoryOpenerDiesFirst(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 6 * time.Second
		f1 := c.Forwarders[0]
		a := c.attach(f1, "a", ttl)
		c.acquire(a, 2, "x")
		b := c.join(a, "b", ttl)
		third := c.join(a, "third", ttl)
		got := c.queue(context.Background(), c.open(c.Forwarders[1], "w", ttl), "x")
		third.Kill()
		token := c.token("x")
		a.Kill()
		time.Sleep(2 * ttl)
		old := c.Leader().Host
		old.Crash()
		time.Sleep(2 * ttl)
		old.Restart()
		c.WaitLeader(time.Minute)
		if c.token("x") != token {
			c.Fatal("x went from token %d to %d while a process of its session lives", token, c.token("x"))
		}
		began := c.W.Now()
		b.Kill()
		c.take(got, ttl)
		if took := c.W.Now() - began; took > 200*time.Millisecond {
			c.Fatal("granted %v after the last process's death", took)
		}
	})
}

// A process has joined a session. It lives, but sends no heartbeats. When the opener is
// dead, nothing renews the session, and its lease runs out.
func TestStoryJoinedIsStopped(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 6 * time.Second
		a := c.attach(c.Forwarders[0], "a", ttl)
		c.acquire(a, 2, "x")
		b := c.join(a, "b", 0)
		got := c.queue(context.Background(), c.open(c.Forwarders[1], "w", ttl), "x")
		a.Kill()
		began := c.W.Now()
		c.take(got, 2*ttl)
		if took := c.W.Now() - began; took < ttl/2 || took > ttl*14/10+time.Second {
			c.Fatal("granted after %v", took)
		}
		_, err := b.Await(5*time.Second, func(m *api.SessionResponse) bool {
			return m.GetEnded().GetReason() == api.Reason_REASON_EXPIRED
		})
		c.must("the joined process hears of it", err)
	})
}

// The opener dies while another process joins its session. The test tries this at each step
// of the join, and with and without breaking the link that carries the step. If the other
// process is told that it has joined, it keeps the session alive. When that process is dead
// too, nothing is left.
func TestStoryOpenerDiesDuringAJoin(t *testing.T) {
	for name, at := range map[string]struct {
		kind string
		cut  bool
		// early: the opener dies as soon as the join is proposed, whichever frame is cut
		// later.
		early bool
	}{
		"the request":                   {kind: "b/join"},
		"the proposal":                  {kind: "link-up/propose/join"},
		"the proposal, lost":            {kind: "link-up/propose/join", cut: true},
		"the answer":                    {kind: "link-down/proposed"},
		"the answer, lost":              {kind: "link-down/proposed", cut: true},
		"the word to the joined":        {kind: "b-down/attached"},
		"the word to the joined, lost":  {kind: "b-down/attached", cut: true},
		"the opener's leave, lost":      {kind: "link-up/propose/leave", cut: true, early: true},
		"the answer to the leave, lost": {kind: "link-down/proposed", cut: true, early: true},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				a := c.attach(c.Forwarders[0], "a", 20*time.Second)
				c.acquire(a, 2, "x")
				b := c.StartRaw(c.Forwarders[0], "b")
				var joining, hit atomic.Bool
				c.W.OnFrame(func(f *Frame) Action {
					if f.Kind == "b/join" {
						joining.Store(true)
					}
					if at.early && f.Kind == "link-up/propose/join" {
						a.Kill()
					}
					if f.Kind != at.kind || f.From != "f1" && f.To != "f1" || !joining.Load() || !hit.CompareAndSwap(false, true) {
						return Deliver
					}
					a.Kill()
					if at.cut {
						return Cut
					}
					return Deliver
				})
				b.SendJoin(a)
				time.Sleep(4 * time.Second)
				if !hit.Load() {
					c.Fatal("no frame of the kind")
				}
				m, err := b.Await(0, Attached(0))
				if err == nil && m.GetAttached().Reason == api.Reason_REASON_OK && c.token("x") == 0 {
					c.Fatal("joined, and the session is gone: %v", b.Got())
				}
				b.Kill()
				c.Wait(4*time.Second, "x free", func() bool { return c.token("x") == 0 && c.sessions() == 0 })
			})
		})
	}
}
