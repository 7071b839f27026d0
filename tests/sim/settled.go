package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// Settled waits until there is no leak, and ends the test if the time is up before that.
// A leak is a hold or a wait that no living process knows, or a replica that is behind.
// within must be longer than the longest lease, because leaks may last that long.
func (c *Cluster) Settled(within time.Duration) {
	var leak error
	for end := c.W.Now() + within; ; time.Sleep(10 * time.Millisecond) {
		if leak = c.leak(); leak == nil {
			return
		}
		if c.W.Now() > end {
			c.Fatal("not settled within %v: %v", within, leak)
		}
	}
}

// leak returns an error that names a leak, or nil (see Settled).
func (c *Cluster) leak() error {
	l := c.Leader()
	if l == nil {
		return fmt.Errorf("no leader")
	}
	held, waiting := c.believed()
	var leak error
	var index uint64
	l.Inspect(func(s *fsm.State) {
		v := s.View()
		index = v.Index()
		waits := uint64(0)
		page, _ := v.List(fsm.Filter{Limit: 1000})
		for _, i := range page {
			waits += i.Waiters
			if !held[i.Holder.GetToken()] {
				leak = fmt.Errorf("%s is held with token %d by nobody who knows", i.Lock, i.Holder.GetToken())
			}
		}
		if waits > waiting {
			leak = fmt.Errorf("%d waits in the state, %d known", waits, waiting)
		}
	})
	for _, m := range c.voters() {
		if leak != nil || !m.Host.Up() {
			continue
		}
		applied := uint64(0) // the agent has no replica yet while it starts
		if n := m.Agent().Node(); n != nil {
			applied = n.AppliedIndex() // includes what came in a snapshot
		}
		if applied+laggingMax < index {
			leak = fmt.Errorf("%s has applied %d of %d", m.Host.Name, applied, index)
		}
	}
	return leak
}

// laggingMax is how many entries a healthy replica may be behind.
const laggingMax = 64

// believed returns the tokens with which living processes think that they hold a lock,
// and how many waits the cluster may have for their calls.
func (c *Cluster) believed() (held map[uint64]bool, waiting uint64) {
	for _, a := range c.Apps() {
		if a.Alive() {
			a.mu.Lock()
			waiting += uint64(a.waiting)
			a.mu.Unlock()
		}
	}
	c.Checks.mu.Lock()
	defer c.Checks.mu.Unlock()
	return c.Checks.beliefs.held(), waiting
}
