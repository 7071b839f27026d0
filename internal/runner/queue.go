package runner

import (
	"cmp"
	"fmt"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// QueueText names the waiter that blocks the queue of a shared lock or semaphore. Nobody overtakes
// that waiter, even if the lock has room for more holders. QueueText returns "" for an exclusive lock
// or an empty queue. The read must have been made with WithPeople.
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
	default: // or it would have a permit now
		why = fmt.Sprintf("asked for --permits %d or fewer, or for the whole lock", max(1, l.Holders))
	}
	name := cmp.Or(first.Owner, "somebody")
	return fmt.Sprintf("%q is first in the queue and %s; later callers wait behind it, unless their --priority is above %d", name, why, first.Priority)
}

// BlockedText explains why a caller with these terms does not get a lock that has room for it. It
// returns "" if the lock has no room. The read must have been made with WithPeople.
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
