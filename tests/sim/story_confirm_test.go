package sim

import (
	"context"
	"testing"
	"time"
)

// For a while the leader cannot confirm that it leads. It must not end any session because
// of that. It must also not count this wait as a pause of its own process, after which
// sessions get more time: the locks of a host that is gone are free when their TTL is over.
func TestStoryConfirmsFailForAWhile(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 20 * time.Second
		f1, f2 := c.Forwarders[0], c.Forwarders[1]
		c.open(f1, "due meanwhile", time.Second)
		c.lock(c.open(f1, "a", ttl), "x")
		got := c.queue(context.Background(), c.open(f2, "b", time.Minute), "x")
		c.W.Net.Isolate(f1.Host)
		began, leader := c.W.Now(), c.Leader()
		heal := c.slowConfirms()
		time.Sleep(ttl - 5*time.Second)
		heal()
		c.take(got, time.Minute)
		if took := c.W.Now() - began; took > ttl+2*time.Second {
			c.Fatal("granted %v after its holder's host was gone", took)
		}
		if c.Leader() != leader {
			c.Fatal("another one leads: nothing is shown")
		}
	})
}

// The leader's host sleeps twice: once while the leader waits for nothing, and once while it
// waits for a confirm. The leader missed heartbeats during the sleep, so it must not end the
// sessions that sent them.
func TestStoryLeaderSlept(t *testing.T) {
	story(t, func(c *Cluster) {
		const ttl = 3 * time.Second
		h := c.lock(c.open(c.Forwarders[0], "a", ttl), "x")
		sleep := func() {
			clock := c.Leader().Host
			clock.SetRate(float64(2*ttl) / float64(time.Microsecond))
			time.Sleep(time.Microsecond)
			clock.SetRate(1)
			time.Sleep(time.Second)
			if !h.Valid() || c.token("x") != h.Token {
				c.Fatal("ended by a clock that ran alone")
			}
		}
		sleep()
		agent := c.linked("raw")
		defer agent.Close()
		c.holding(agent, 1, time.Second, "due")
		heal := c.slowConfirms()
		time.Sleep(1500 * time.Millisecond)
		time.AfterFunc(50*time.Millisecond, heal)
		sleep()
	})
}
