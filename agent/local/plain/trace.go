package plain

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/local/translate"
	"github.com/raftlock/raftlock/agent/local/uplink"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// spansBelow returns the spans of a request, as children of the caller's span.
func (c *Client) spansBelow(ctx context.Context) *uplink.Spans {
	if !tracing.Wanted(trace.SpanFromContext(ctx)) {
		return nil
	}
	return uplink.NewSpans(ctx, c.cfg.Tracer, nil)
}

// nameLock adds the lock's name and owner to the caller's span.
func nameLock(x *uplink.Spans, a *command.PlainAcquire) {
	if x != nil {
		trace.SpanFromContext(x.Context()).SetAttributes(tracing.Lock.String(a.Lock), tracing.Owner.String(a.Owner))
	}
}

// endSpans ends the spans of a request with its outcome.
func endSpans(x *uplink.Spans, r *command.Result, err error) {
	if x == nil {
		return
	}
	var over *WaitOver
	switch {
	case errors.As(err, &over):
		x.End(tracing.OutcomeCancelled, "", 0)
	case errors.Is(err, ErrUnknown):
		x.End(tracing.OutcomeUnknown, "", 0)
	case err != nil:
		x.End(tracing.OutcomeRefused, "", 0)
	case r.Code != command.Code_CODE_OK:
		x.End(tracing.OutcomeRefused, reasons.Name(translate.Reason(r.Code)), 0)
	case len(r.Standings) != 1:
		x.End(tracing.OutcomeApplied, "", 0)
	case r.Standings[0].State == command.Standing_STATE_WAITING:
		x.Answered(tracing.OutcomeWaiting, "")
	case r.Standings[0].State == command.Standing_STATE_HELD:
		x.Granted(r.Standings[0].Token)
	default:
		x.End(tracing.OutcomeGone, reasons.Name(translate.EndReason(r.Standings[0].Gone)), 0)
	}
}
