package plain

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
)

// Try is Acquire without a wait. If it has a request id and gets no answer, it is cancelled like a wait. One without an
// id is not: its caller can learn the outcome only by reading the lock, and may rely on what it has read.
func (c *Client) Try(ctx context.Context, want *command.PlainAcquire, terms *command.Terms) (Reply, error) {
	return c.runAcquire(ctx, ctx, want, terms, false)
}

// tryName returns the name of a try that can be cancelled, and otherwise "".
func (w *wait) tryName() string {
	if w.name == nil || w.want.RequestId != "" {
		return ""
	}
	return w.name.id
}

// FinishTries prepares for Close, which would leave the hold of an unanswered try for its whole TTL. It refuses
// new tries that could be cancelled, and returns when the others and all cancels are answered, or ctx ends.
func (c *Client) FinishTries(ctx context.Context) {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	for c.hasOpenTries() && sleep.For(ctx, 5*time.Millisecond) {
	}
}

func (c *Client) hasOpenTries() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.waits {
		if w.tryName() != "" {
			return true
		}
	}
	return c.cancelling > 0
}
