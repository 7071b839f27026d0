package consensus

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// A restored voter has forgotten an election, and the server that won it is gone. The
// next leader must not get the same term. Raft compares logs by their terms, so with two
// leaders of one term the replicas would differ, and nothing would notice it.
func TestRestoredVoterElectsNobodyInTheSameTerm(t *testing.T) {
	for range 5 {
		bubble(t, func(t *testing.T) {
			c := newCluster(t, 3, 0, func(cfg *Config) { cfg.Observe = nil })
			defer c.close()
			first, l := c.leader()
			mustPropose(t, l, "before")
			time.Sleep(2 * time.Second)
			winner, voter := c.followers(first)[0], c.followers(first)[1]
			old := voter.image(t)
			c.net.Cut(first.addr, c.addrs(first)...)
			c.net.Change(func() {
				c.net.Allow = func(from, _ raft.ServerAddress, q any) bool {
					_, preVote := q.(*raft.RequestPreVoteRequest)
					return !preVote || from != voter.addr
				}
			})
			_, lost := c.leader(first)
			mustPropose(t, lost, "forgotten")
			time.Sleep(2 * time.Second)
			c.stop(winner)
			c.stop(voter)
			c.net.Change(func() { c.net.Allow = nil })
			c.net.Heal()
			c.restore(voter, old)
			_, l = c.leader(winner)
			t.Log("terms", lost.Term(), l.Term())
			if l.Term() == lost.Term() {
				t.Errorf("two leaders of term %d", l.Term())
			}
			mustPropose(t, l, "new")
			mustPropose(t, l, "newer")
			c.open(winner)
			time.Sleep(5 * time.Second)
			select {
			case err := <-winner.fatal:
				t.Log("it stopped:", err)
				c.stop(winner)
				c.open(winner)
				time.Sleep(5 * time.Second)
			default:
			}
			if a, b := hash(winner), hash(l.node); a != b {
				t.Errorf("replicas differ: has forgotten %v %v, new %v %v", has(t, winner, "forgotten"), has(t, voter, "forgotten"), has(t, winner, "new"), has(t, voter, "new"))
			}
		})
	}
}

// The same with only one voter, whose standby remembers what the voter has forgotten.
func TestRestoredOnlyVoterLeadsInAnotherTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, func(cfg *Config) { cfg.Observe = nil })
		defer c.close()
		m, l := c.leader()
		standby := c.followers(m)[0]
		mustPropose(t, l, "before")
		time.Sleep(2 * time.Second)
		old := m.image(t)
		c.stop(m)
		c.open(m)
		_, l = c.leader()
		forgotten := l.Term()
		mustPropose(t, l, "forgotten")
		time.Sleep(2 * time.Second)
		c.stop(m)
		c.restore(m, old)
		_, l = c.leader()
		if l.Term() == forgotten {
			t.Errorf("it led in term %d before", l.Term())
		}
		mustPropose(t, l, "new")
		time.Sleep(2 * time.Second)
		select {
		case <-standby.fatal:
			c.stop(standby)
			c.open(standby)
			time.Sleep(5 * time.Second)
		default:
		}
		if a, b := hash(standby), hash(l.node); a != b {
			t.Error("replicas differ")
		}
	})
}

// restart stops all members, and starts them with these disks after the pause. It returns the next leadership.
func (c *cluster) restart(pause time.Duration, disks map[*member]*rafttest.Disk) *Leadership {
	for _, m := range c.members {
		c.stop(m)
	}
	time.Sleep(pause)
	for _, m := range c.members {
		c.restore(m, cmp.Or(disks[m], m.disk))
	}
	_, l := c.leader()
	return l
}

// images copies the disks of all members.
func (c *cluster) images(t *testing.T) map[*member]*rafttest.Disk {
	disks := make(map[*member]*rafttest.Disk)
	for _, m := range c.members {
		disks[m] = m.image(t)
	}
	return disks
}

// wallClock is a wall clock that a test can set.
type wallClock struct{ ahead atomic.Int64 }

func (w *wallClock) set(ahead time.Duration) { w.ahead.Store(int64(ahead)) }

func (w *wallClock) now() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }

// newClusterWith returns a cluster with a leader. Its members share the clock, and never draw a random number twice.
func newClusterWith(t *testing.T, voters int, clock *wallClock) *cluster {
	var draws atomic.Uint64
	c := newCluster(t, voters, 0, func(cfg *Config) {
		cfg.Observe, cfg.Wall = nil, clock.now
		cfg.Random = func(n uint64) uint64 { return draws.Add(1) * 12345 % n }
	})
	c.leader()
	return c
}

// With right clocks, the term after a restart is the time, however soon that restart follows the last one.
func TestTermLeapsToTheClock(t *testing.T) {
	for _, voters := range []int{1, 3} {
		bubble(t, func(t *testing.T) {
			c := newClusterWith(t, voters, new(wallClock))
			defer c.close()
			for _, pause := range []time.Duration{0, 0, time.Minute} {
				term := c.restart(pause, nil).Term()
				if age := time.Since(time.UnixMilli(int64(term))); age < -time.Millisecond || age > 10*time.Second {
					t.Errorf("%d voters: term %d is %v old", voters, term, age)
				}
			}
		})
	}
}

// The clocks were ahead at a restart, and were corrected. A restored voter then forgets an ordinary election.
func TestTermAheadOfTheClockIsNotUnused(t *testing.T) {
	for _, ahead := range []time.Duration{time.Minute, time.Hour, 365 * 24 * time.Hour} {
		bubble(t, func(t *testing.T) {
			var clock wallClock
			c := newClusterWith(t, 3, &clock)
			defer c.close()
			clock.set(ahead)
			c.restart(0, nil)
			clock.set(0)
			time.Sleep(2 * time.Second)
			first, _ := c.leader()
			winner, voter := c.followers(first)[0], c.followers(first)[1]
			old := voter.image(t)
			c.net.Cut(first.addr, c.addrs(first)...)
			_, forgotten := c.leader(first)
			c.stop(winner)
			c.stop(voter)
			c.net.Heal()
			c.restore(voter, old)
			if _, l := c.leader(winner); l.Term() <= forgotten.Term() {
				t.Errorf("%v ahead: term %d follows the forgotten term %d", ahead, l.Term(), forgotten.Term())
			}
		})
	}
}

// The same backups are restored again and again, so each leap is forgotten.
func TestForgottenLeapIsNotRepeated(t *testing.T) {
	for _, voters := range []int{1, 3} {
		for _, ahead := range []time.Duration{0, time.Hour} {
			if voters > 1 && ahead == 0 {
				continue // they can share a leap to the clock for ten election timeouts
			}
			bubble(t, func(t *testing.T) {
				var clock wallClock
				c := newClusterWith(t, voters, &clock)
				defer c.close()
				clock.set(ahead)
				c.restart(0, nil)
				clock.set(0)
				backups := []map[*member]*rafttest.Disk{c.images(t), c.images(t), c.images(t), c.images(t)}
				var terms []uint64
				for _, disks := range backups {
					term := c.restart(0, disks).Term()
					if slices.Contains(terms, term) {
						t.Errorf("%d voters, %v ahead: term %d again, after %d", voters, ahead, term, terms)
					}
					terms = append(terms, term)
				}
			})
		}
	}
}

// All voters restart at once, so all are candidates, and none can use another's random leap. They need about as
// long as with right clocks: on these slow disks, that is up to 10 s.
func TestRivalsWithWrongClocksElectALeader(t *testing.T) {
	for name, wall := range map[string]func(i int) time.Time{
		"all were corrected": func(int) time.Time { return time.Now() },
		"an hour apart":      func(i int) time.Time { return time.Now().Add(time.Duration(i%3) * time.Hour) },
	} {
		for _, voters := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s, %d voters", name, voters), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := patientCluster(t, voters)
					defer c.closePatient()
					c.leader()
					patient := c.tune
					c.tune = func(cfg *Config) {
						patient(cfg)
						cfg.Wall = func() time.Time { return time.Now().Add(time.Hour) }
					}
					before := c.restart(0, nil).Term()
					c.tune = func(cfg *Config) {
						patient(cfg)
						i := slices.IndexFunc(c.members, func(m *member) bool { return m.id == cfg.ServerID })
						cfg.Wall = func() time.Time { return wall(i) }
					}
					c.restart(time.Minute, nil)
					for _, m := range c.members {
						c.stop(m)
					}
					time.Sleep(time.Minute)
					for _, m := range c.members {
						c.open(m)
						m.setWriteTime(800 * time.Millisecond)
					}
					began := time.Now()
					if _, l := c.leader(); l.Term() <= before || time.Since(began) > 20*time.Second {
						t.Errorf("term %d follows term %d after %v", l.Term(), before, time.Since(began))
					}
				})
			})
		}
	}
}
