package service

import (
	"fmt"
	"slices"

	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/internal/finding"
)

// waitersNamedMax is how many waiters an answer to Drain names.
const waitersNamedMax = 10

// describeWaiters returns the lines of a drain's outlook that name this host's waiters, sorted by
// lock. A drain leaves them in their queues, so a service can still move to a host that is about to stop.
func describeWaiters(sessions []session.Waiter, callers []plain.Waiter) []string {
	var lines []string
	for _, w := range sessions {
		line := fmt.Sprintf("  %q: %s", w.Lock, w.Identity)
		if w.PID != 0 {
			line += fmt.Sprintf(", process %d", w.PID)
		}
		lines = append(lines, line)
	}
	for _, w := range callers {
		lines = append(lines, fmt.Sprintf("  %q: %q", w.Lock, w.Owner))
	}
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines)
	if more := len(lines) - waitersNamedMax; more > 0 {
		lines = append(lines[:waitersNamedMax], fmt.Sprintf("  and %d more", more))
	}
	return slices.Insert(lines, 0, finding.DrainWaiters.Text)
}
