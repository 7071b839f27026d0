package plain

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/fsm"
)

// caller returns the process that made a request.
func (c *Client) caller(ctx context.Context) audit.Caller {
	if c.cfg.Caller == nil {
		return audit.Caller{}
	}
	return c.cfg.Caller(ctx)
}

// record writes the audit event for an acquire or release.
func (c *Client) record(ctx context.Context, event, reason, lock, owner string, token uint64) {
	if c.cfg.Audit != nil {
		c.cfg.Audit(audit.Event{What: event, Reason: reason, Lock: lock, Owner: owner, Token: token, Caller: c.caller(ctx), TraceID: audit.TraceOf(ctx)})
	}
}

// noteRevoked flags a hold as revoked, for the logs when it ends.
func (c *Client) noteRevoked(id fsm.ID, token uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.holds.held[id]; ok && x.token == token {
		x.revoked = true
		c.holds.held[id] = x
	}
}

// recordLost records that a hold has ended without a release.
func (c *Client) recordLost(x hold, now time.Duration) {
	c.explainEnd(x, now)
	if c.cfg.Audit == nil {
		return
	}
	why := audit.Unknown
	switch {
	case x.revoked:
		why = audit.Revoked
	case now >= x.deadline:
		why = audit.Expired
	}
	c.cfg.Audit(audit.Event{What: audit.Lost, Lock: x.lock, Owner: x.owner, Token: x.token, Caller: x.caller, Reason: why})
}
