package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A NAT forgets the connections of one host. Nobody waits for more than three seconds or loses a lock,
// whatever that host's role is, however long the TTLs are, and although its agent was idle.
func TestStoryForgottenConnections(t *testing.T) {
	needs.Also(t, "race")
	const most = 3 * time.Second
	for name, host := range map[string]func(*Cluster) *Member{
		"forwarder": func(c *Cluster) *Member { return c.Forwarders[0] },
		"follower":  func(c *Cluster) *Member { return c.otherThan(c.Leader()) },
		"leader":    (*Cluster).Leader,
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				m, other := host(c), c.Forwarders[1]
				forget := func(what string, then func()) {
					time.Sleep(15*time.Second + time.Duration(c.W.Rand(what).Int64N(int64(time.Second))))
					c.W.Net.Forget(m.Host)
					began := c.W.Now()
					then()
					took := c.W.Now() - began
					t.Logf("%s: %v", what, took)
					if took > most {
						c.Fatal("%s took %v", what, took)
					}
				}
				var a *App
				forget("the first lock of an idle agent", func() {
					a = c.open(m, "a", time.Hour)
					c.lock(a, "first")
				})
				held := c.lock(c.open(other, "b", time.Hour), "wanted")
				got := c.queue(context.Background(), a, "wanted")
				forget("a grant to a waiter", func() {
					c.must("unlock", held.Unlock(context.Background()))
					c.take(got, time.Minute)
				})
				job := c.lock(c.open(m, "job", 5*time.Second), "job")
				forget("a lock at another host", func() { c.lock(c.open(other, "c", time.Hour), "third") })
				time.Sleep(10 * time.Second)
				if !job.Valid() {
					c.Fatal("the job lost its lock")
				}
			}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
		})
	}
}

// A link that is forgotten again and again is replaced quickly only once in 10 s. In between, the agent may take
// a detour and leave it again. Even then a link lasts for 2 s: until its next heartbeat, and a second of silence.
func TestStoryForgottenAgain(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Forwarders[0]
		c.open(m, "a", time.Hour)
		time.Sleep(time.Second) // until all agents have their links
		before := c.Checks.Count("links")
		for range 30 {
			time.Sleep(time.Second)
			c.W.Net.Forget(m.Host)
		}
		links, quick := c.Checks.Count("links")-before, c.Checks.Count("forgotten links")
		if quick < 1 || quick > 3 || links > 15 {
			c.Fatal("%d links in 30 s, and %d of them quickly", links, quick)
		}
	}, func(cfg *ClusterConfig) { cfg.Voters = 3 })
}

// A leader that is silent because of its own trouble gets no new links: they would add to it.
func TestStorySlowLeaderKeepsItsLinks(t *testing.T) {
	for name, trouble := range map[string]func(*Cluster){
		"its disk stalls":   func(c *Cluster) { c.Leader().Host.Disk.Stall(1800 * time.Millisecond) },
		"it cannot confirm": func(c *Cluster) { time.AfterFunc(4*time.Second, c.slowConfirms()) },
		"it is paused": func(c *Cluster) {
			h := c.Leader().Host
			h.Pause()
			time.AfterFunc(1900*time.Millisecond, h.Resume)
		},
		"its CPU is slow": func(c *Cluster) { c.Leader().Host.SetCPUDelay(600 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				var apps []*App
				for _, m := range c.Members() {
					apps = append(apps, c.open(m, "at-"+m.Host.Name, time.Minute))
				}
				time.Sleep(2 * time.Second)
				before := c.Checks.Count("links")
				trouble(c)
				for _, a := range apps {
					a.owned.Go(func() { _, _ = a.Lock(context.Background(), a.Name) })
				}
				time.Sleep(5 * time.Second)
				if links := c.Checks.Count("links") - before; links > 0 {
					c.Fatal("%d new links", links)
				}
			}, func(cfg *ClusterConfig) {
				cfg.Voters, cfg.Forwarders = 3, 4
				cfg.Consensus = func(cfg *consensus.Config) { // no election comes in between
					cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLease = 5*time.Second, 5*time.Second, 5*time.Second
					cfg.ApplyTimeout = 15 * time.Second
				}
			})
		})
	}
}

// Between continents, a NAT forgets the connections of one host, which keeps its lock. Later the leader is
// killed, and one election is enough: no forgotten connection was kept for it.
func TestStoryForgottenFarAway(t *testing.T) {
	needs.Long(t)
	for name, host := range map[string]func(*Cluster) *Member{
		"forwarder": func(c *Cluster) *Member { return c.Forwarders[0] },
		"follower":  (*Cluster).anyFollower,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := NewCluster(New(t, setting(t, "RAFTLOCK_SEED", 1)), clusterApart(3, 300*time.Millisecond))
				defer c.Close()
				c.WaitLeader(2 * time.Minute)
				time.Sleep(10 * time.Second)
				m, leader := host(c), c.Leader()
				a, term := c.open(m, "a", outageTTL), leader.node().Term()
				held := c.lock(a, "lock-held")
				for i, fault := range []func(){func() { c.W.Net.Forget(m.Host) }, leader.Host.Crash} {
					began := c.W.Now()
					fault()
					c.lock(a, fmt.Sprint("lock-", i))
					took := c.W.Now() - began
					t.Logf("fault %d: %v", i, took)
					time.Sleep(outageTTL)
					if took > 6*time.Second || !held.Valid() {
						c.Fatal("fault %d: the next lock took %v; the old one is still held: %v", i, took, held.Valid())
					}
				}
				if now := c.Leader().node().Term(); now != term+1 {
					c.Fatal("term %d follows term %d", now, term)
				}
			})
		})
	}
}
