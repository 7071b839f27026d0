package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// leaderFault is a way to lose the leader.
type leaderFault struct {
	name string
	// stays is true if the leader's host still reaches a majority afterwards.
	stays bool
	do    func(c *Cluster, leader *Member)
}

var leaderFaults = []leaderFault{
	{name: "kill", do: killAgent},
	{name: "cut", do: cutOffHost},
	{name: "stop", do: stopAgent},
	{name: "hand-over", stays: true, do: func(c *Cluster, m *Member) {
		c.must("hand over", m.Agent().HandOver(context.Background()))
	}},
}

// failover has the times from a fault until a new leader serves, and until the first and the last host
// have got another lock.
type failover struct{ served, first, last time.Duration }

// farFailover loses the leader while every host holds a lock of 10 s. All must keep it, and one election
// must be enough. The seed decides whether the cluster is idle, whether a voter has just restarted, and
// which hosts share the leader's region.
func farFailover(t *testing.T, seed uint64, voters int, trip time.Duration, fault leaderFault) (f failover) {
	const ttl = 10 * time.Second
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(New(t, seed), ClusterConfig{
			Voters: voters, Forwarders: 1, TCP: true, DelayLeast: trip / 2, DelayMost: trip/2 + time.Millisecond,
			Sidecars: 1, Tenants: "tenants:\n" + honestEntry(1000),
			Consensus: func(cfg *consensus.Config) { setTimers(cfg, 750*time.Millisecond) }, // as the program has it
		})
		defer c.Close()
		old := c.WaitLeader(2 * time.Minute)
		switch seed % 3 {
		case 1:
			c.W.Net.SetRegion(old.Host, c.Forwarders[0].Host)
		case 2:
			c.W.Net.SetRegion(old.Host, c.Forwarders[0].Host, c.otherThan(old).Host)
		}
		time.Sleep(30 * time.Second) // unused connections close
		held := make(map[*App]*Handle)
		load, stopLoad := context.WithCancel(context.Background())
		defer stopLoad()
		old = c.WaitLeader(time.Minute)
		for _, m := range c.all() {
			if m == old && !fault.stays {
				continue
			}
			a := c.open(m, "at-"+m.Host.Name, ttl)
			held[a] = c.lock(a, "lock-held-"+a.Name)
			if seed%2 == 0 && m != c.Sidecars[0] {
				c.paced(a, load)
			}
		}
		if seed%4 == 1 { // as in a rolling upgrade
			restarted := c.otherThan(old)
			restarted.Host.Restart()
			c.Wait(time.Minute, "verified log", func() bool { return restarted.node() != nil && restarted.node().LogVerified() })
		}
		time.Sleep(time.Second + time.Duration(c.W.Rand("fault").Int64N(int64(2*time.Second))))

		term, began := old.node().Term(), c.W.Now()
		fault.do(c, old)
		granted := make(chan time.Duration, len(held))
		var asking sync.WaitGroup
		for a := range held {
			asking.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				if _, err := a.Lock(ctx, "lock-next-"+a.Name); err != nil {
					c.W.Fail("%s gets no lock: %v", a.Name, err)
				}
				granted <- c.W.Now() - began
			})
		}
		c.Wait(time.Minute, "new leader", func() bool { return c.Leader() != nil && c.Leader() != old })
		f.served = c.W.Now() - began
		f.first = <-granted
		asking.Wait()
		f.last = c.W.Now() - began
		if f.served > time.Second+8*trip || f.last > time.Second+17*trip {
			c.W.Fail("the failover takes too many round trips of %v: a leader after %v, the last lock after %v", trip, f.served, f.last)
		}
		stopLoad()
		time.Sleep(ttl)
		for a, h := range held {
			select {
			case <-h.Lock.Lost():
				c.W.Fail("%s has lost its lock", a.Name)
			default:
			}
		}
		if now := c.WaitLeader(time.Minute).node().Term(); now != term+1 {
			c.W.Fail("term %d follows term %d", now, term)
		}
	})
	return f
}

// No host loses a lock of 10 s with the leader, up to a round trip of 300 ms. Unlike TestOutages, this has
// uneven distances, restarted voters and a tenant's sidecar.
//
// After the leader's process is killed, a failover takes these round trips:
//
//	0.5     the voters see their connections close
//	1       the leader's host refuses a new connection (if it is silent, they wait a second instead)
//	1       the voters agree that it is gone, and choose a candidate
//	1       they vote
//	1       the candidate checks that no voter's disk was restored from a backup
//	1       the new leader commits its first entry, and serves
//	1 to 2  another agent finds it and connects (a tenant's sidecar needs 3 for each server that it tries)
//	1       that agent compares its sessions with the leader's
//	2 to 3  an application acquires a lock
//
// RAFTLOCK_SCHEDULES says how often each case is tried, and RAFTLOCK_RTT_MS sets another round trip.
func TestStoryFarFailover(t *testing.T) {
	needs.Long(t)
	trip := time.Duration(setting(t, "RAFTLOCK_RTT_MS", 300)) * time.Millisecond
	firstSeed, seeds := setting(t, "RAFTLOCK_SEED", 2), setting(t, "RAFTLOCK_SCHEDULES", 2)
	for _, voters := range []int{3, 5} {
		for _, fault := range leaderFaults {
			t.Run(fmt.Sprint(fault.name, "-", voters), func(t *testing.T) {
				var served, first, last []time.Duration
				for seed := firstSeed; seed < firstSeed+seeds; seed++ {
					t.Run(fmt.Sprint(seed), func(t *testing.T) {
						f := farFailover(t, seed, voters, trip, fault)
						served, first, last = append(served, f.served), append(first, f.first), append(last, f.last)
					})
				}
				if len(last) == 0 {
					return
				}
				trips := func(d time.Duration) float64 { return float64(d) / float64(trip) }
				t.Logf("round trips: a leader serves after %.1f, the first host has a lock after %.1f, the last after %.1f (at most %.1f)",
					trips(quantile(served, 50)), trips(quantile(first, 50)), trips(quantile(last, 50)), trips(slices.Max(last)))
			})
		}
	}
}
