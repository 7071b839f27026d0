package sim

import (
	"context"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
)

// An agent dies, and then a process that it served. The restarted agent has proof that the
// process is dead, and ends its session at once. It ends no other session: not that of a
// process that lives and resumes, and not one that still has a living process which joined
// it.
func TestStoryProofOfDeath(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = time.Minute
		f1 := c.Forwarders[0]
		w := c.open(c.Forwarders[1], "w", ttl)
		dies, lives := c.attach(f1, "dies", ttl), c.open(f1, "lives", ttl)
		c.acquire(dies, 2, "x")
		h := c.lock(lives, "y")
		a := c.attach(f1, "a", ttl)
		c.acquire(a, 2, "z")
		b := c.join(a, "b", ttl)
		x, z := c.queue(context.Background(), w, "x"), c.queue(context.Background(), w, "z")
		token := c.token("z")
		f1.Host.Crash()
		time.Sleep(time.Second)
		dies.Kill()
		a.Kill()
		time.Sleep(time.Second)
		f1.Host.Restart()
		began := c.W.Now()
		c.take(x, 2*time.Second)
		c.W.Logf("granted %v after the restart", c.W.Now()-began)
		time.Sleep(20 * time.Second)
		if !h.Valid() || c.token("z") != token {
			c.Fatal("y valid: %v; z went from token %d to %d", h.Valid(), token, c.token("z"))
		}
		b.Kill()
		c.take(z, 4*time.Second)
	})
}

// After the agent's restart, the opener resumes its session, but a process that had joined
// does not join again. It still counts as a process of the session, so the opener's death
// alone does not end the session. When both are dead, the agent has proof of that, and the
// session ends.
func TestStoryJoinedBeforeTheRestart(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 30 * time.Second
		f1 := c.Forwarders[0]
		a := c.attach(f1, "a", ttl)
		c.acquire(a, 2, "x")
		b := c.join(a, "b", ttl)
		w := c.queue(context.Background(), c.open(c.Forwarders[1], "w", ttl), "x")
		token := c.token("x")
		f1.Host.Restart()
		time.Sleep(time.Second)
		c.resume(a, ttl, &api.Belief{Seq: 2, Token: token, Lock: "x"})
		time.Sleep(time.Second)
		a.Kill()
		time.Sleep(10 * time.Second)
		if c.token("x") != token {
			c.Fatal("x went from token %d to %d while a process of its session lives", token, c.token("x"))
		}
		b.Kill()
		c.take(w, 4*time.Second)
	})
}

// A process that had joined dies while its agent is down. Then the opener resumes. The
// session lives on, and no longer lists the dead process.
func TestStoryStrayIsStruckOff(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 30 * time.Second
		f1 := c.Forwarders[0]
		a := c.attach(f1, "a", ttl)
		c.acquire(a, 2, "x")
		b := c.join(a, "b", ttl)
		token := c.token("x")
		f1.Host.Crash()
		b.Kill()
		f1.Host.Restart()
		time.Sleep(time.Second)
		c.resume(a, ttl, &api.Belief{Seq: 2, Token: token, Lock: "x"})
		time.Sleep(strayMax)
		listed := 0
		c.Leader().Inspect(func(s *fsm.State) {
			i, _ := s.Session(a.id)
			listed = len(i.Processes)
		})
		if now := c.token("x"); listed != 1 || now != token {
			c.Fatal("%d processes listed, token %d, was %d", listed, now, token)
		}
	})
}

// After a restart of the agent, the opener is stopped and does not resume, and a process that had joined dies. The
// agent may neither end the session nor change it, and the checkers must accept that. After the resume, it strikes
// the dead process off.
func TestStoryJoinedDiesBeforeTheResume(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = time.Minute
		f1 := c.Forwarders[0]
		a := c.attach(f1, "a", ttl)
		c.acquire(a, 2, "x")
		b := c.join(a, "b", ttl)
		token := c.token("x")
		f1.Host.Restart()
		c.Checks.judgeCalm()
		check := func(length time.Duration) {
			for end := c.W.Now() + length; c.W.Now() < end; time.Sleep(100 * time.Millisecond) {
				c.Checks.Now()
			}
		}
		check(2 * calmGrace)
		b.Kill()
		check(2 * strayMax)
		c.resume(a, ttl, &api.Belief{Seq: 2, Token: token, Lock: "x"})
		check(2 * strayMax)
		if now := c.token("x"); now != token {
			c.Fatal("x went from token %d to %d while its holder lives", token, now)
		}
	})
}

// resume makes a connect again, resume its session, and say which holds it believes to have.
// The sequence numbers that a has used before must end at 2.
func (c *Cluster) resume(a *RawApp, ttl time.Duration, holds ...*api.Belief) {
	a.Connect()
	a.SendResume(3, ttl)
	_, err := a.Await(5*time.Second, Attached(3))
	c.must("resume", err)
	a.SendReconcile(4, holds...)
}
