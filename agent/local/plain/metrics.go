package plain

import (
	"context"
	"errors"
	"time"

	"github.com/raftlock/raftlock/agent/local/translate"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// measureQueued records the metrics for an acquire that has entered the lock's queue.
func (c *Client) measureQueued(ctx context.Context, w *wait) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.queued == 0 {
		w.queued = c.cfg.Clock()
		c.cfg.Metrics.AcquireAnswered(ctx, measure.Queued, w.queued-w.asked)
	}
}

// measureAcquire records the metrics for an acquire that has ended. The caller holds the mutex.
func (c *Client) measureAcquire(ctx context.Context, w *wait, outcome string, now time.Duration) {
	c.cfg.Metrics.Acquired(outcome)
	if outcome == measure.Granted {
		c.cfg.Metrics.Took(w.want.Lock)
	}
	if w.queued != 0 {
		c.cfg.Metrics.Waited(ctx, translate.OutcomeOfWait(outcome), now-w.queued)
		return
	}
	c.cfg.Metrics.AcquireAnswered(ctx, outcome, now-w.asked)
}

func outcomeOf(ctx context.Context, r Reply, err error) string {
	var over *WaitOver // a timeout before the request was queued counts as failed
	switch {
	case errors.As(err, &over) && over.Waited, err != nil && errors.Is(ctx.Err(), context.Canceled):
		return measure.Cancelled
	case errors.Is(err, ErrQueueFull), errors.Is(err, ErrTooMany):
		return measure.Refused
	case err != nil:
		return measure.Failed
	case r.Code != command.Code_CODE_OK:
		return translate.Outcome(translate.Reason(r.Code))
	case len(r.Standings) == 1 && r.Standings[0].Revoked:
		return measure.Refused // nothing was renewed
	}
	return measure.Granted
}
