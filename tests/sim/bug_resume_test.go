package sim

import (
	"context"
	"testing"
	"time"
)

// While a smaller TTL is unanswered, the SDK shortens the session's deadline. A grant right after the
// answer then has a later deadline than the session. A resume must name that one, or a restarted agent
// releases the lock while a paused application still relies on it.
//
// Without the fix, only some runs fail: a heartbeat between the answer and the crash closes the gap.
func TestBugResumeNamesAnEarlierDeadlineThanALock(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Forwarders[0]
		a, b := c.open(m, "a", 20*time.Second), c.open(c.Forwarders[1], "b", 20*time.Second)
		for _, v := range c.Voters {
			v.Host.Disk.Stall(3 * time.Second)
		}
		c.must("shorter TTL", a.SetTTL(context.Background(), 4*time.Second))
		h := c.lock(a, "x")
		m.Host.Crash()
		got := c.queue(context.Background(), b, "x")
		c.W.Logf("the lock's deadline is %v after the session's", h.Lock.Deadline()-a.Session().Deadline())
		time.Sleep(time.Second)
		c.W.OnFrame(func(f *Frame) Action {
			if f.Kind == "a/reconcile" {
				a.Stop()
			}
			return Deliver
		})
		m.Host.Restart()
		c.take(got, 10*time.Second) // when x is granted, the checkers look at h
		a.Continue()
	})
}
