//go:build linux && !portable

package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// uselessPID returns a warning if watching this process cannot do what the caller wants, and otherwise "".
func uselessPID(pid int) string {
	switch {
	case pid == os.Getpid():
		return fmt.Sprintf("--pid %d is this command itself, so the lock is released at once; pass a process that lives as long as the work: "+
			"in a subshell, set me=$BASHPID outside $(...), or use raftlock run", pid)
	case runner.EndsItsContainer(pid):
		return fmt.Sprintf("--pid %d is a container's main process, whose exit kills the background holder, "+
			"so the lock will stay taken until its TTL ends; use raftlock run", pid)
	}
	return ""
}

// ownerLookupTimeout limits the reads that only serve a warning.
const ownerLookupTimeout = time.Second

// heldEarlier reports whether the owner's hold comes from another command. A hold keeps the
// metadata of the acquire that made it, and this command's has its request id. So the answer
// is right even if several commands ask at once, or if this one has repeated its request.
func heldEarlier(ctx context.Context, c *raftlock.Client, l raftlock.PlainLock, metadata map[string]string) bool {
	ctx, cancel := context.WithTimeout(ctx, ownerLookupTimeout)
	defer cancel()
	holdsWith := func(metadata map[string]string) (bool, error) {
		page, err := c.List(ctx, raftlock.Filter{Prefix: l.Name, Owner: l.Owner, Metadata: metadata, Limit: 1})
		return len(page.Locks) > 0 && page.Locks[0].Name == l.Name, err
	}
	if id, ok := metadata[requestKey]; ok { // a command that takes over a wait has its id, but another PID
		metadata = map[string]string{requestKey: id}
	}
	if ours, err := holdsWith(metadata); ours || err != nil {
		return false
	}
	held, _ := holdsWith(nil) // false if the hold is gone, or the policy hides it
	return held
}

// sharedText is the warning for a hold that heldEarlier has found.
func sharedText(l raftlock.PlainLock, ownerGiven bool) string {
	next := "in a subshell, $$ is still the script: set me=$BASHPID and pass that, or use raftlock run"
	if ownerGiven {
		next = "give each job its own --owner"
	}
	return fmt.Sprintf("%q already held %q, and shares it with this job; %s", l.Owner, l.Name, next)
}
