package sim

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// entriesFor returns how many entries of the log a piece of work needs.
func (c *Cluster) entriesFor(work func()) uint64 {
	before := c.Leader().node().LastIndex()
	work()
	time.Sleep(100 * time.Millisecond) // for requests that nobody has waited for
	return c.Leader().node().LastIndex() - before
}

// A program that does not wait for its releases needs little more than one commit for each lock, and not two.
func TestStoryReleaseSharesAnEntryWithTheNextAcquire(t *testing.T) {
	story(t, func(c *Cluster) {
		const pairs = 100
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		entries := c.entriesFor(func() {
			for range pairs {
				c.lock(a, "x").StartUnlock()
			}
		})
		if t.Logf("%d entries", entries); entries > pairs*8/5 {
			c.Fatal("%d entries for %d locks", entries, pairs)
		}
		c.Settled(time.Minute)
	})
}

func TestStorySeveralLocksShareEntries(t *testing.T) {
	story(t, func(c *Cluster) {
		a := c.open(c.Forwarders[0], "a", 10*time.Second)
		var names []string
		for i := range 50 {
			names = append(names, fmt.Sprint("x", i))
		}
		entries := c.entriesFor(func() {
			locks, err := a.Session().LockAll(context.Background(), names)
			c.must("lock all", err)
			c.must("unlock all", locks.Unlock(context.Background()))
		})
		if t.Logf("%d entries", entries); entries > 10 {
			c.Fatal("%d entries to take and release %d locks", entries, len(names))
		}
		c.Settled(time.Minute)
	})
}
