package consensus

import (
	"testing"
	"time"
)

// A leader reaches only the voter that it removes, and then dies. The other three of four voters elect a leader.
func TestLeaderDiesWhileItRemovesAVoter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 4, 0, nil)
		defer c.close()
		lead, l := c.leader()
		f := c.followers(lead)
		mustPropose(t, l, "kept")
		change := members(t, l)
		time.Sleep(time.Second)
		c.net.Cut(lead.addr, f[1].addr, f[2].addr)
		if err := change.Remove(t.Context(), f[0].id); err == nil {
			t.Fatal("the removal was committed")
		}
		c.stop(lead)
		c.electsWithin(20*time.Second, lead)
	})
}

// A removed server still hears of its removal.
func TestRemovedVoterGetsTheEntry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		lead, l := c.leader()
		removed := c.followers(lead)[0]
		change := members(t, l)
		time.Sleep(time.Second) // the library gives up if an append is in flight
		if err := change.Remove(t.Context(), removed.id); err != nil {
			t.Fatal(err)
		}
		until(t, "the removed server knows", func() bool { return !removed.node.candidate(0, 0).hasVoter(removed.id) })
	})
}
