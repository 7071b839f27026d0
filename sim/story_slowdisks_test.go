package sim

import (
	"strings"
	"testing"
	"time"
)

// All disks are so slow that no election would succeed, so the leader must stay. The followers can be
// drained and repaired one after another, and then the leader.
func TestStoryDrainAmongVerySlowDisks(t *testing.T) {
	story(t, func(c *Cluster) {
		leader, term, others := c.settledLeader()
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		// A follower answers no heartbeat while it writes, and its last answer can be 150 ms old by
		// then. So a write of 600 ms can outlast the leader's lease of 750 ms.
		for i, m := range c.Voters {
			m.Host.Disk.SetDelay(time.Duration(550+15*i) * time.Millisecond)
		}
		time.Sleep(15 * time.Second)
		c.drain(leader)
		time.Sleep(15 * time.Second)
		if r := c.drain(leader); r.Ready || !strings.Contains(strings.Join(r.Outlook, "\n"), "too slow for an election") {
			c.Fatal("the drain of the leader: %v", r)
		}
		leader.Agent().Sessions().CancelDrain()
		for _, m := range others {
			c.Wait(30*time.Second, "end of the drain", func() bool { return c.drain(m).Ready })
			m.Host.Crash()
			c.lock(a, "without-"+m.Host.Name)
			c.mustStillLead(leader, term)
			m.Host.Disk.SetDelay(0)
			m.Host.Restart()
		}
		c.Wait(30*time.Second, "end of the leader's drain", func() bool { return c.drain(leader).Ready })
	}, asShipped(3))
}
