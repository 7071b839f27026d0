package sim

import (
	"fmt"
	"time"
)

// logCheck checks that a committed entry never changes: all replicas apply the same entry
// at an index.
type logCheck struct {
	entries map[uint64]entryAt
	highest map[string]uint64 // by host
}

// entryAt is the log entry at an index, as the first replica that applied it had it.
type entryAt struct {
	host *Host
	data uint64
}

func newLogCheck() *logCheck {
	return &logCheck{entries: map[uint64]entryAt{}, highest: map[string]uint64{}}
}

func (c *logCheck) name() string { return "log" }

func (c *logCheck) see(_ time.Duration, o any) string {
	a, is := o.(applied)
	if !is {
		return ""
	}
	c.highest[a.host.Name] = max(c.highest[a.host.Name], a.index)
	first, seen := c.entries[a.index]
	if !seen {
		c.entries[a.index] = entryAt{a.host, a.data}
	}
	if seen && first.data != a.data {
		return fmt.Sprintf("replicas differ at index %d: %s applied entry %x, %s applied %x", a.index, first.host, first.data, a.host, a.data)
	}
	return ""
}
