package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The library sends no removal while an append is in flight, even an idle one. So the first two tests use seldomIdle.

// A leader reaches only the voter that it removes, and then dies. Another voter has missed that one's
// promotion. The three elect a leader.
func TestLeaderDiesWhileItRemovesAVoter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, seldomIdle)
		defer c.close()
		lead, l := c.leader()
		away, other, removed := c.followers(lead)[0], c.followers(lead)[1], c.members[3]
		time.Sleep(time.Second)
		c.stop(away)
		promote(t, l, removed)
		mustPropose(t, l, "kept")
		change := members(t, l)
		time.Sleep(time.Second)
		c.net.Cut(lead.addr, other.addr)
		if err := change.Remove(t.Context(), removed.id); err == nil {
			t.Fatal("the removal was committed")
		}
		c.stop(lead)
		c.open(away)
		c.electsWithin(20*time.Second, lead)
	})
}

// A removed server hears of its removal. It starts no election, also when the voters have lost their leader.
func TestRemovedVoterStaysQuiet(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 4, 0, seldomIdle)
		defer c.close()
		lead, l := c.leader()
		f := c.followers(lead)
		removed, change := f[0], members(t, l)
		time.Sleep(time.Second)
		if err := change.Remove(t.Context(), removed.id); err != nil {
			t.Fatal(err)
		}
		until(t, "the removed server knows", func() bool { return !hasVoter(removed.node.candidate(0, 0).Members, removed.id) })
		time.Sleep(10 * time.Second)
		c.stop(lead)
		c.net.Cut(f[1].addr, f[2].addr)
		time.Sleep(10 * time.Second)
		if got := removed.node.Term(); got != l.Term() {
			t.Errorf("term %d has become %d", l.Term(), got)
		}
	})
}

// A leader removes itself, and reaches nobody. The others cannot be elected without its vote.
func TestLeaderRemovesItselfInVain(t *testing.T) {
	for name, restarts := range map[string]bool{"and runs on": false, "and restarts": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 2, 0, nil)
				defer c.close()
				old, l := c.leader()
				mustPropose(t, l, "kept")
				change := members(t, l)
				time.Sleep(time.Second)
				c.net.Cut(old.addr, c.addrs(old)...)
				if err := change.Remove(t.Context(), old.id); err == nil {
					t.Fatal("the removal was committed")
				}
				if restarts {
					c.stop(old)
					c.open(old)
				}
				time.Sleep(5 * time.Second)
				c.net.Heal()
				c.electsWithin(10*time.Second, old)
			})
		})
	}
}

// One leader writes a standby's promotion, and reaches nobody. The next one's first entry would reach only that
// standby, and it dies. The first leader then needs the standby's vote, and the third voter needs the first leader's.
func TestStandbyGetsNoUncommittedTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		old, l := c.leader()
		voters, standby := c.followers(old)[:2], c.members[3]
		mustPropose(t, l, "kept")
		change := members(t, l)
		time.Sleep(time.Second)
		c.net.Cut(old.addr, c.addrs(old)...)
		c.net.Change(func() {
			c.net.Allow = func(_, to raft.ServerAddress, request any) bool {
				q, appends := request.(*raft.AppendEntriesRequest)
				return !appends || len(q.Entries) == 0 || to == standby.addr
			}
		})
		if err := change.AddVoter(t.Context(), standby.id, string(standby.addr)); err == nil {
			t.Fatal("the promotion was committed")
		}
		var next *member
		until(t, "a second leader", func() bool {
			for _, m := range voters {
				if m.node.State() == raft.Leader {
					next = m
				}
			}
			return next != nil
		})
		time.Sleep(50 * time.Millisecond)
		c.stop(next)
		c.net.Change(func() { c.net.Allow = nil })
		c.net.Heal()
		c.electsWithin(20*time.Second, next)
	})
}
