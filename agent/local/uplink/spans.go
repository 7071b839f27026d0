package uplink

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// Spans are the trace spans of one request while this agent works on it; package tracing shows the
// whole tree. If the request is not traced, its *Spans is nil, and every method does nothing. Each
// span ends exactly once, whatever becomes of the request. The caller must not use one Spans from
// two goroutines at once.
type Spans struct {
	tracer       trace.Tracer
	ctx          context.Context // the parent of forward and wait
	serve        trace.Span      // nil if the caller owns the span
	forward      trace.Span      // nil unless the request is in flight
	wait         trace.Span      // nil unless the request is queued for a lock
	forwardTrace *linkpb.Trace   // forward's context, as sent to the leader
	sent         int             // how often the request was sent
	holder       trace.SpanContext
	heldBy       []attribute.KeyValue
}

// NewSpans returns a request's spans, as children of the span in ctx. Pass that span as serve to
// have it ended with the request, or nil if the caller ends it.
func NewSpans(ctx context.Context, tracer trace.Tracer, serve trace.Span) *Spans {
	return &Spans{tracer: tracing.OrNone(tracer), ctx: ctx, serve: serve}
}

// Sent notes that the request is sent on a link, and returns the trace context for the
// leader.
func (x *Spans) Sent(l *Link) *linkpb.Trace {
	if x == nil {
		return nil
	}
	x.sent++
	if x.forward != nil {
		x.forward.AddEvent(tracing.EventRepeated)
	} else {
		_, x.forward = x.tracer.Start(x.ctx, tracing.Forward, trace.WithSpanKind(trace.SpanKindClient))
		x.forwardTrace = traceOf(x.forward.SpanContext())
	}
	if l.LeaderID != "" {
		x.forward.SetAttributes(tracing.Leader.String(l.LeaderID), tracing.Hops.Int(l.Hops))
	}
	return x.forwardTrace
}

// Context returns the context for log lines about the request.
func (x *Spans) Context() context.Context {
	if x == nil {
		return context.Background() // the request is not traced
	}
	return x.ctx
}

// WaitContext returns ctx with the wait span as parent, if there is one. The renewals of a plain
// wait then appear below its wait span.
func (x *Spans) WaitContext(ctx context.Context) context.Context {
	if x == nil || x.wait == nil {
		return ctx
	}
	return trace.ContextWithSpan(ctx, x.wait)
}

// Answered ends the span that covers forwarding to the leader. Call it once the outcome is known,
// from the leader's answer or otherwise.
func (x *Spans) Answered(outcome, why string) {
	if x == nil || x.forward == nil {
		return
	}
	x.forward.SetAttributes(tracing.Repetitions.Int(x.sent - 1))
	tracing.End(x.forward, outcome, why)
	x.forward = nil
}

// SetHolder stores the lock's current holder from the leader's answer.
func (x *Spans) SetHolder(f *linkpb.Proposed) {
	if x == nil || f == nil {
		return
	}
	x.holder = tracing.Parse(f.Holder.GetTraceparent(), f.Holder.GetTracestate())
	by := f.HeldBy
	if by == nil {
		return
	}
	x.heldBy = []attribute.KeyValue{tracing.HolderToken.Int64(int64(by.Token)), tracing.HolderOwner.String(by.Owner), tracing.HolderMode.String(ModeName(by.Mode))}
	if by.Agent != "" { // a plain hold is attached to no agent
		x.heldBy = append(x.heldBy, tracing.HolderAgent.String(by.Agent))
	}
	if f.HolderPid != 0 {
		x.heldBy = append(x.heldBy, tracing.HolderPID.Int(int(f.HolderPid)))
	}
	if f.HolderCommand != "" {
		x.heldBy = append(x.heldBy, tracing.HolderCommand.String(f.HolderCommand))
	}
}

// holderLinks returns the span link to the holder's span, if it is known.
func (x *Spans) holderLinks() []trace.Link {
	if !x.holder.IsValid() {
		return nil
	}
	return []trace.Link{tracing.HolderLink(x.holder, x.heldBy...)}
}

// ModeName returns a mode as spans and log lines show it.
func ModeName(m command.Mode) string {
	switch m {
	case command.Mode_MODE_SHARED:
		return "shared"
	case command.Mode_MODE_PERMIT:
		return "permit"
	}
	return "exclusive"
}

// Waiting starts the wait span, unless there is one already. mode is empty if it is not known.
func (x *Spans) Waiting(lock string, position uint64, mode string) {
	if x == nil {
		return
	}
	x.Answered(tracing.OutcomeWaiting, "")
	if x.wait != nil {
		return
	}
	_, x.wait = x.tracer.Start(x.ctx, tracing.Wait, trace.WithLinks(x.holderLinks()...))
	x.wait.SetAttributes(tracing.Lock.String(lock), tracing.Position.Int64(int64(position)))
	x.wait.SetAttributes(x.heldBy...)
	if mode != "" {
		x.wait.SetAttributes(tracing.Mode.String(mode))
	}
}

// Granted ends the wait span, if there is one.
func (x *Spans) Granted(token uint64) {
	if x == nil {
		return
	}
	x.Answered(tracing.OutcomeHeld, "")
	if x.wait == nil {
		return
	}
	x.wait.AddEvent(tracing.EventGranted, trace.WithAttributes(tracing.Token.Int64(int64(token))))
	tracing.End(x.wait, tracing.OutcomeHeld, "")
	x.wait = nil
}

// AddEvent adds an event to the serve span.
func (x *Spans) AddEvent(event string) {
	if x != nil && x.serve != nil {
		x.serve.AddEvent(event)
	}
}

// AddPast adds a span that began and ended so long ago. Any goroutine may call it.
func (x *Spans) AddPast(name string, began, ended time.Duration) {
	if x == nil {
		return
	}
	now := time.Now()
	_, span := x.tracer.Start(x.ctx, name, trace.WithTimestamp(now.Add(-began)))
	span.End(trace.WithTimestamp(now.Add(-ended)))
}

// FailWithoutLeader makes the open spans errors, whatever their outcome will be.
func (x *Spans) FailWithoutLeader() {
	if x == nil {
		return
	}
	for _, span := range []trace.Span{x.serve, x.forward, x.wait} {
		if span != nil {
			span.SetStatus(codes.Error, tracing.NoLeader)
		}
	}
}

// End ends all spans that are open. It may be called again.
func (x *Spans) End(outcome, why string, token uint64) {
	if x == nil {
		return
	}
	x.Answered(outcome, why)
	if x.wait != nil {
		tracing.End(x.wait, outcome, why)
		x.wait = nil
	}
	if x.serve == nil {
		return
	}
	if token != 0 {
		x.serve.SetAttributes(tracing.Token.Int64(int64(token)))
	}
	if outcome == tracing.OutcomeRefused { // add the lock's current holder, if known
		x.serve.SetAttributes(x.heldBy...)
		for _, l := range x.holderLinks() {
			x.serve.AddLink(l)
		}
	}
	tracing.End(x.serve, outcome, why)
	x.serve = nil
}

// traceOf encodes a span's context for the leader. It returns nil if the span is not sampled.
func traceOf(sc trace.SpanContext) *linkpb.Trace {
	if !sc.IsSampled() {
		return nil
	}
	parent, state := tracing.Format(sc)
	return &linkpb.Trace{Traceparent: parent, Tracestate: state}
}
