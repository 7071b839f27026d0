package sim

import (
	"testing"
	"time"
)

// On this slow network a heartbeat, with the confirm that the leader needs to answer it, takes
// longer than a third of the shortest TTL. The agent must not conclude that the leader hangs.
// If it did, it would link to the leader again and so throw away the very answers that it
// waits for, and no heartbeat would ever be answered.
func TestBugSlowNetRelinks(t *testing.T) {
	story(t, func(c *Cluster) {
		c.W.Net.SetDelay(100*time.Millisecond, 120*time.Millisecond)
		a := c.open(c.Forwarders[0], "a", 1500*time.Millisecond)
		time.Sleep(5 * time.Second) // the agent finds out that the leader is slow, not dead
		if a.Session().Err() != nil {
			a = c.open(c.Forwarders[0], "again", 1500*time.Millisecond)
		}
		h := c.lock(a, "x")
		before := c.Checks.Count("links")
		time.Sleep(10 * time.Second)
		if links := c.Checks.Count("links") - before; links > 7 {
			c.Fatal("%d links in 10 s, though the leader answers", links)
		}
		if !h.Valid() {
			c.Fatal("not renewed: %v", a.Session().Err())
		}
	})
}
