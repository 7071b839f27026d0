package runner

import (
	"fmt"

	"github.com/raftlock/raftlock/cmd/internal/console"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// BlockedText explains why a caller must queue although the shared lock or semaphore has room for
// it: another waiter is ahead. Otherwise it returns "". l must have been read with WithPeople.
func BlockedText(l raftlock.LockInfo, t Terms) string {
	queue, holders := console.QueueText(l), max(1, l.Holders)
	switch {
	case queue == "":
	case t.Shared && l.Shared:
		return "the lock is shared, but " + queue
	case l.Permit != nil && t.Permits > int(holders):
		return fmt.Sprintf("only %d of %d permits are taken, but %s", holders, t.Permits, queue)
	}
	return ""
}
