package sim

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// The answer to an open is lost, and the open is repeated much later. There is only one
// session all the time, and the late answer must not promise a later deadline.
func TestStoryOpenAnswerLost(t *testing.T) {
	story(t, func(c *Cluster) {
		var lost atomic.Bool
		c.W.OnFrame(func(f *Frame) Action {
			if f.Kind == "link-down/proposed" && f.To == "f1" && lost.CompareAndSwap(false, true) {
				return Cut
			}
			return Deliver
		})
		const ttl = 10 * time.Second
		r := c.attach(c.Forwarders[0], "raw", ttl)
		if !lost.Load() {
			c.Fatal("the answer was not lost")
		}
		c.acquire(r, 2, "x")
		time.Sleep(time.Minute)
		r.Connect()
		r.SendOpen(1, ttl)
		again := func(m *api.SessionResponse) bool {
			return m.GetAttached().GetSeq() == 1 && time.Duration(m.GetAttached().GetClockNanos()) > r.m.Host.Clock()()-ttl
		}
		m, err := r.Await(5*time.Second, again)
		c.must("the repeated open", err)
		if m.GetAttached().Reason != api.Reason_REASON_OK || c.sessions() != 1 || c.Checks.Count("opened") != 1 {
			c.Fatal("%d sessions, %d opened; told %v", c.sessions(), c.Checks.Count("opened"), m)
		}
		if c.token("x") == 0 {
			c.Fatal("the repeated open lost the hold")
		}
	})
}

// A session expires before its application hears that it is open. The SDK opens one with a new id,
// and the checkers must follow that one.
func TestStorySessionExpiresWhileItOpens(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 10 * time.Second
		a := c.StartApp(c.Forwarders[0], "a")
		c.W.OnFrame(func(f *Frame) Action {
			switch f.Key() {
			case "link-down/proposed " + f.From + "->f1 #1":
				return RestartTo
			case "a-down/attached f1->app@f1 #1": // the restarted agent says that the session exists
				a.Stop()
				time.AfterFunc(2*ttl, a.Continue)
			}
			return Deliver
		})
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		a.owned.Go(func() { c.Checks.surveyUntil(ctx) })
		c.must("open", a.Open(ctx, ttl))
		held := c.lock(a, "x")
		time.Sleep(2 * ttl)
		if c.Checks.Count("opened") != 2 || c.sessions() != 1 || !held.Valid() {
			c.Fatal("opened %d, %d sessions left; x is held: %t", c.Checks.Count("opened"), c.sessions(), held.Valid())
		}
	})
}

// The end of a session and a resume race with each other. The one that comes first in the
// log wins, and the other has no effect.
func TestStoryEndRacesResume(t *testing.T) {
	story(t, func(c *Cluster) {
		dying, next := c.linked("dying"), c.linked("next")
		defer dying.Close()
		defer next.Close()
		at := c.holding(dying, 1, time.Minute, "x")
		c.result(next, next.Resume(1, 3))
		if r := c.result(dying, EndFor(1, at)); r.Code != command.Code_CODE_SUPERSEDED || c.token("x") == 0 {
			c.Fatal("the resume won, but the end said %v and the token is %d", r.Code, c.token("x"))
		}
		at = c.holding(dying, 2, time.Minute, "y")
		c.result(dying, EndFor(2, at))
		if r := c.result(next, next.Resume(2, 3)); r.Code != command.Code_CODE_NO_SESSION || c.token("y") != 0 {
			c.Fatal("the end won, but the resume said %v and the token is %d", r.Code, c.token("y"))
		}
	})
}

// A process dies while its request to open a session is on its way. The session must end
// within seconds after it was opened, and not only when its TTL of a minute is over.
func TestStoryDeathDuringOpen(t *testing.T) {
	story(t, func(c *Cluster) {
		r := c.StartRaw(c.Forwarders[0], "raw")
		c.W.OnFrame(func(f *Frame) Action {
			if f.Kind == "link-up/propose/open" {
				r.Kill()
			}
			return Deliver
		})
		r.SendOpen(1, time.Minute)
		time.Sleep(3 * time.Second)
		if c.Checks.Count("opened") != 1 || c.sessions() != 0 {
			c.Fatal("opened %d, %d sessions left", c.Checks.Count("opened"), c.sessions())
		}
	})
}

// An application asks for a smaller TTL just before the leader dies. The next leader uses
// the smaller TTL. So the holder must use it too, already before it sends the request.
func TestStorySmallerTTLBeforeElection(t *testing.T) {
	const small = 600 * time.Millisecond
	t.Run("agent", func(t *testing.T) {
		story(t, func(c *Cluster) {
			raw := c.attach(c.Forwarders[0], "raw", 20*time.Second)
			c.acquire(raw, 2, "x")
			c.unanswered(func() { raw.SendTTL(3, small) })
			if st := raw.Standing(2); st.GetState() != api.Standing_STATE_GONE {
				c.Fatal("x was granted to the next while its holder believes %v", st)
			}
		})
	})
	t.Run("sdk", func(t *testing.T) {
		story(t, func(c *Cluster) {
			a := c.open(c.Forwarders[0], "a", 20*time.Second)
			c.lock(a, "x")
			c.unanswered(func() { a.owned.Go(func() { _ = a.Session().SetTTL(a.ctx, small) }) })
		})
	})
}

// unanswered makes an application on the second forwarder wait for x, which an application
// on the first forwarder holds. Then it calls ask, in which the holder asks for another TTL,
// and kills the leader before the answer has left. So the TTL is in the log, but nobody has
// told the holder. unanswered returns when x is granted to the waiting application.
func (c *Cluster) unanswered(ask func()) {
	f1, leader := c.Forwarders[0], c.Leader().Host
	next := c.queue(context.Background(), c.open(c.Forwarders[1], "next", 20*time.Second), "x")
	var asked atomic.Bool
	c.W.OnFrame(func(f *Frame) Action {
		switch {
		case f.Kind == "link-up/propose/set_ttl":
			asked.Store(true)
		case f.Kind == "link-down/proposed" && f.To == f1.Host.Name && f.From == leader.Name && asked.Load():
			// This must be the answer to set_ttl, because this agent has no other request on
			// its way.
			c.W.Net.Isolate(f1.Host)
			return KillFrom
		}
		return Deliver
	})
	ask()
	c.take(next, 30*time.Second)
	if leader.Up() {
		c.Fatal("the leader lives")
	}
}

// One agent has sessions with different TTLs. When the agent falls silent, each session ends
// after its own TTL.
func TestStoryMixedTTLs(t *testing.T) {
	story(t, func(c *Cluster) {
		w := c.open(c.Forwarders[1], "w", 30*time.Second)
		ttls := map[string]time.Duration{"x": 600 * time.Millisecond, "y": 3 * time.Second, "z": 12 * time.Second}
		queues := make(map[string]<-chan *Handle)
		for _, lock := range []string{"z", "y", "x"} { // the shortest is opened while heartbeats are rare
			c.lock(c.open(c.Forwarders[0], "holder of "+lock, ttls[lock]), lock)
			queues[lock] = c.queue(context.Background(), w, lock)
		}
		time.Sleep(5 * time.Second)
		c.W.Net.Isolate(c.Forwarders[0].Host)
		began := c.W.Now()
		for _, lock := range []string{"x", "y", "z"} {
			c.take(queues[lock], 20*time.Second)
			if took, ttl := c.W.Now()-began, ttls[lock]; took < ttl*8/10 || took > ttl+2*time.Second {
				c.Fatal("%s with a TTL of %v was granted after %v", lock, ttl, took)
			}
		}
	})
}

// A host is paused for longer than its session's TTL, and the next waiter is granted the
// lock. After the pause, what was on its way before continues first: heartbeats, and the
// answer to a heartbeat. They must not make the old hold valid again.
func TestStoryPausedHost(t *testing.T) {
	story(t, func(c *Cluster) {
		f1, f2 := c.Forwarders[0], c.Forwarders[1]
		a := c.open(f1, "a", 3*time.Second)
		h := c.lock(a, "x")
		got := c.queue(context.Background(), c.open(f2, "b", 3*time.Second), "x")
		time.Sleep(5 * time.Second)
		c.W.OnFrame(func(f *Frame) Action {
			if f.Kind == "link-up/beat" && f.From == "f1" {
				c.W.OnFrame(nil)
				f1.Host.Pause() // with a heartbeat on its way
			}
			return Deliver
		})
		h2 := c.take(got, 10*time.Second)
		if h.Valid() {
			c.Fatal("valid while the next holds")
		}
		f1.Host.Resume()
		for range 100 {
			time.Sleep(50 * time.Millisecond)
			if h.Valid() || !h2.Valid() {
				c.Fatal("after the pause: the paused one valid %v, the next %v", h.Valid(), h2.Valid())
			}
		}
	})
}

// A hold is revoked. The next waiter gets the lock when the holder deadline has passed.
// It gets the lock at once only if the revocation asks for that.
func TestStoryForceRelease(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 5 * time.Second
		a := c.open(c.Forwarders[0], "a", ttl)
		b := c.open(c.Forwarders[1], "b", ttl)
		h := c.lock(a, "x")
		keeps := c.lock(a, "other")
		got := c.queue(context.Background(), b, "x")
		time.Sleep(20 * time.Second)
		began := c.W.Now()
		c.revoke("x", false)
		select {
		case <-h.Lock.Revoked():
		case <-time.After(time.Second):
			c.Fatal("the holder was not told")
		}
		if !h.Valid() {
			c.Fatal("lost at once")
		}
		c.take(got, 2*ttl)
		if took := c.W.Now() - began; took < ttl/2 || took > ttl+time.Second {
			c.Fatal("granted after %v", took)
		}
		if h.Valid() || !keeps.Valid() {
			c.Fatal("the revoked hold is valid: %v; the other one: %v", h.Valid(), keeps.Valid())
		}

		raw := c.attach(c.Forwarders[0], "raw", ttl)
		c.acquire(raw, 2, "z")
		got = c.queue(context.Background(), b, "z")
		c.revoke("z", true)
		c.take(got, 100*time.Millisecond)
	})
}

// revoke force-releases a lock through the leader's own agent. If now is true, the next
// waiter need not wait for the holder's deadline.
func (c *Cluster) revoke(lock string, now bool) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := c.Leader().Agent().Plain().Propose(ctx, &command.Command{Kind: &command.Command_Revoke{
		Revoke: &command.Revoke{Lock: lock, Now: now, By: "story"},
	}})
	c.must("revoke", err)
	if r.Code != command.Code_CODE_OK {
		c.Fatal("revoke: %v", r)
	}
}

// A hold is revoked while its agent is being restarted. The resume brings the session back,
// but must not move the holder deadline of the revoked hold.
func TestStoryRevokedDuringRestart(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 10 * time.Second
		f1 := c.Forwarders[0]
		a := c.open(f1, "a", ttl)
		b := c.open(c.Forwarders[1], "b", ttl)
		h := c.lock(a, "x")
		keeps := c.lock(a, "other")
		got := c.queue(context.Background(), b, "x")
		time.Sleep(5 * time.Second)
		f1.Host.Crash()
		v := a.Session().Deadline()
		c.revoke("x", false)
		time.Sleep(time.Second)
		f1.Host.Restart()
		h2 := c.take(got, 2*ttl)
		if late := f1.Host.Clock()() - v; late > time.Second {
			c.Fatal("granted %v after the holder deadline from before the restart", late)
		}
		if h.Valid() || !h2.Valid() || !keeps.Valid() {
			c.Fatal("valid: revoked %v, next %v, other %v", h.Valid(), h2.Valid(), keeps.Valid())
		}
	})
}
