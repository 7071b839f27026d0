package sim

import (
	"fmt"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// delayForwarders gives the forwarders a round trip, while the voters stay near each other.
func (c *Cluster) delayForwarders(trip time.Duration) {
	c.W.Net.SetRegion(c.W.Hosts()[:len(c.Voters)]...)
	c.W.Net.SetDelay(trip/2, trip/2+trip/50)
}

func TestStorySlowHostFindsTheNextLeader(t *testing.T) {
	needs.Slow(t)
	for _, trip := range []time.Duration{600 * time.Millisecond, time.Second} {
		for _, since := range []time.Duration{0, 2 * time.Second, 20 * time.Second} {
			t.Run(fmt.Sprintf("%v for %v", trip, since), func(t *testing.T) {
				story(t, func(c *Cluster) {
					leader, _, _ := c.settledLeader()
					time.Sleep(time.Minute) // unused connections close
					c.keepsLock(c.Forwarders[0], outageTTL, func() {
						c.delayForwarders(trip)
						time.Sleep(since)
						leader.Host.Crash()
						leader.Host.RestartAfter(time.Second)
					})
					if n := c.Checks.Count("detours"); n > 0 {
						c.Fatal("%d detours", n)
					}
				}, asShipped(3), overTCP)
			})
		}
	}
}

func TestStoryVerySlowHostConnectsInTheEnd(t *testing.T) {
	needs.Slow(t)
	story(t, func(c *Cluster) {
		c.settledLeader()
		m := c.Forwarders[0]
		c.delayForwarders(2500 * time.Millisecond)
		m.Host.Restart()
		c.waitReach(m, api.Reason_REASON_OK, time.Minute)
		c.lock(c.open(m, "a", time.Minute), "job")
	}, asShipped(3), overTCP)
}
