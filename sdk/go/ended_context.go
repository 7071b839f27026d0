package raftlock

import (
	"context"
	"errors"
	"fmt"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// checkContext fails a call without a session if ctx has ended before it, so that its error does not
// blame the agent. If something else is wrong too, it returns nil, and untilAnswered reports that.
func (c *Client) checkContext(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	_, hasReason := errors.AsType[*Error](context.Cause(ctx))
	if hasReason || c.cfg.dialer != nil || c.shared.isClosed() || c.shared.lastDialError() != nil {
		return nil
	}
	return cancelledError(raftlockv1.Reason_REASON_OK, AppliedNo, fmt.Errorf("the request was not sent, because its context had already ended: %w", ctx.Err()))
}
