package sim

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// tryOf returns a try of a lock for six hours.
func tryOf(lock, owner, requestID string, terms *api.Terms) *api.TakeRequest {
	q := withID(requestID, plainFor(owner, 6*time.Hour, 0))
	q.Lock = lock
	return &api.TakeRequest{Acquire: q, Terms: terms}
}

// loseAnswers lets the leader apply tries whose answers are lost. The agent hears nothing until heal is called.
func (c *Cluster) loseAnswers(m *Member, tries ...*api.TakeRequest) (heal func()) {
	c.wantTaken(m, false, "other") // so it has a link
	heal = c.W.Net.Deafen(m.Host)
	var callers sync.WaitGroup
	for _, q := range tries {
		callers.Go(func() {
			_, err := c.plainAPI(m).Take(context.Background(), q)
			c.refusedFor("a try of "+q.Acquire.Lock, err, "NO_QUORUM", "unknown")
		})
	}
	callers.Wait()
	return heal
}

// wantTaken asks an agent whether locks are held or kept.
func (c *Cluster) wantTaken(m *Member, want bool, locks ...string) {
	for _, lock := range locks {
		r, err := c.plainAPI(m).Get(context.Background(), &api.GetRequest{Lock: lock})
		c.must("get", err)
		if r.Lock.Held != want {
			c.Fatal("%s is taken: %t, want %t", lock, r.Lock.Held, want)
		}
	}
}

func TestStoryUnansweredTryLeavesNoHold(t *testing.T) {
	story(t, func(c *Cluster) {
		cancelled := []string{"no-owner", "id", "shared", "permit", "minimum"}
		heal := c.loseAnswers(c.Forwarders[0],
			tryOf("no-owner", "", "", &api.Terms{}),
			tryOf("id", "o", "1", &api.Terms{}),
			tryOf("shared", "o", "2", &api.Terms{Mode: api.Mode_MODE_SHARED}),
			tryOf("permit", "o", "3", &api.Terms{Mode: api.Mode_MODE_PERMIT, Permits: 1}),
			tryOf("minimum", "o", "4", &api.Terms{LeastNanos: uint64(time.Hour)}),
			tryOf("only-owner", "o", "", &api.Terms{}))
		c.wantTaken(c.Forwarders[1], true, cancelled...)
		leader := c.Leader().Host
		leader.Crash()
		leader.RestartAfter(time.Second)
		time.Sleep(time.Minute)
		heal()
		time.Sleep(15 * time.Second)
		c.wantTaken(c.Forwarders[1], false, cancelled...)
		c.wantTaken(c.Forwarders[1], true, "only-owner")
	})
}

// A hold stays if any request with its id was answered, before or after the one that is cancelled.
func TestStoryAnsweredTryKeepsItsHold(t *testing.T) {
	story(t, func(c *Cluster) {
		here, there := c.Forwarders[0], c.Forwarders[1]
		var tries []*api.TakeRequest
		for i := range 3 {
			tries = append(tries, tryOf(fmt.Sprint("lock", i), "", fmt.Sprint(i), &api.Terms{}))
		}
		answered := func(m *Member, q *api.TakeRequest) {
			_, err := c.plainAPI(m).Take(context.Background(), q)
			c.must("try", err)
		}
		answered(here, tries[0])
		answered(there, tries[1])
		heal := c.loseAnswers(here, tries...)
		answered(there, tries[2])
		heal()
		time.Sleep(15 * time.Second)
		c.wantTaken(c.Forwarders[1], true, "lock0", "lock1", "lock2")
	})
}
