package leader

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// traced is a proposal whose trace is being recorded. It has the leader's own span, and
// the trace context of the request that the proposal serves. A nil *traced means that
// the proposal is not being traced.
type traced struct {
	commit  trace.Span
	request *linkpb.Trace
}

// traceOf starts the leader's span for a proposal that came with a trace context.
func (l *Leader) traceOf(p *linkpb.Propose) *traced {
	if p.Trace == nil {
		return nil
	}
	sc := tracing.Parse(p.Trace.Traceparent, p.Trace.Tracestate)
	if !sc.IsSampled() {
		return nil
	}
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), sc) // only sets the span's parent
	_, commit := tracing.OrNone(l.tracer).Start(ctx, tracing.Commit, trace.WithSpanKind(trace.SpanKindServer))
	// Store the re-encoded trace context instead of the received text, because Parse bounds its
	// size.
	parent, state := tracing.Format(sc)
	return &traced{commit: commit, request: &linkpb.Trace{Traceparent: parent, Tracestate: state}}
}

// span returns the parent for the spans that consensus creates, or nil if the proposal is not
// traced.
func (t *traced) span() trace.Span {
	if t == nil || !t.commit.IsRecording() {
		return nil
	}
	return t.commit
}

// end ends the span and records the outcome of the proposal.
func (t *traced) end(r *command.Result, err error) {
	if t == nil {
		return
	}
	switch {
	case errors.Is(err, consensus.ErrQueueFull):
		tracing.End(t.commit, tracing.OutcomeRefused, "QUEUE_FULL")
	case err != nil:
		tracing.End(t.commit, tracing.OutcomeUnknown, "")
	case r.Code != command.Code_CODE_OK:
		tracing.End(t.commit, tracing.OutcomeRefused, r.Code.String()[len("CODE_"):])
	case waits(r):
		tracing.End(t.commit, tracing.OutcomeWaiting, "")
	default:
		tracing.End(t.commit, tracing.OutcomeApplied, "")
	}
}

func waits(r *command.Result) bool {
	return len(r.Standings) == 1 && r.Standings[0].State == command.Standing_STATE_WAITING
}

func holds(r *command.Result) bool {
	return len(r.Standings) == 1 && r.Standings[0].State == command.Standing_STATE_HELD
}
