package console

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// KeptText describes a lock that has no user left and is only kept by --hold-at-least. It returns
// "" for other locks. l must have been read with WithPeople.
func KeptText(l raftlock.LockInfo) string {
	isPresent := func(h raftlock.Holder) bool { return h.Process != "gone" }
	switch {
	case l.Kept > 0:
		return fmt.Sprintf("used by nobody, but kept for %v more (--hold-at-least)", l.Kept.Round(time.Second))
	case len(l.HeldBy) > 0 && !slices.ContainsFunc(l.HeldBy, isPresent): // a stale read does not report the time left
		return "used by nobody, but kept for its minimum time (--hold-at-least)"
	}
	return ""
}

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
