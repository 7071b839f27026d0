package runner

import (
	"cmp"
	"fmt"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// QueueText names the waiter that blocks the queue of a shared lock or semaphore. Nobody overtakes
// that waiter, even if the lock has room for more holders. QueueText returns "" for an exclusive lock
// or an empty queue. l must have been read with WithPeople.
func QueueText(l raftlock.LockInfo) string {
	if len(l.Queue) == 0 || !l.Shared && l.Permit == nil {
		return ""
	}
	first := l.Queue[0]
	why := "cannot share the lock with its holders"
	switch {
	case l.Shared:
	case first.Shared:
		why = "asked for --shared"
	default: // with a higher --permits it would already have been granted one
		why = fmt.Sprintf("asked for --permits %d or fewer, or for an exclusive lock", max(1, l.Holders))
	}
	name := cmp.Or(first.Owner, "somebody")
	return fmt.Sprintf("%q is first in the queue and %s; later callers wait behind it, unless their --priority is above %d", name, why, first.Priority)
}

// BlockedText explains why a caller must queue although the shared lock or semaphore has room for
// it: another waiter is ahead. Otherwise it returns "". l must have been read with WithPeople.
func BlockedText(l raftlock.LockInfo, t Terms) string {
	queue, holders := QueueText(l), max(1, l.Holders)
	switch {
	case queue == "":
	case t.Shared && l.Shared:
		return "the lock is shared, but " + queue
	case l.Permit != nil && t.Permits > int(holders):
		return fmt.Sprintf("only %d of %d permits are taken, but %s", holders, t.Permits, queue)
	}
	return ""
}
