package raftlock

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// These are the names of the SDK's spans and of their attributes. The agent's spans use
// the same names.
const (
	spanScope   = "github.com/raftlock/raftlock/sdk/go"
	spanAcquire = "raftlock.acquire" // from the call of Lock or TryLock to its return
	spanRelease = "raftlock.release" // from the call of Unlock to its return

	// Children of a slow acquire.
	spanNoAgent     = "no agent"
	spanNoLeader    = "no leader"
	spanOpenSession = "open session"
	spanBacklog     = "backlog"
	spanWait        = "wait"

	attrLock    = attribute.Key("raftlock.lock")
	attrSession = attribute.Key("raftlock.session")
	attrTry     = attribute.Key("raftlock.try")
	attrToken   = attribute.Key("raftlock.token")
	attrOutcome = attribute.Key("raftlock.outcome")
	attrReason  = attribute.Key("raftlock.reason")
)

// WithTracerProvider sets the provider that records the spans of Lock, TryLock and
// Unlock. They are children of the span in the call's context. The default is the global
// provider (otel.SetTracerProvider), which records nothing unless the application has set
// one. Whether or not a span is recorded here, the trace context is sent to the agent, as
// W3C traceparent.
func WithTracerProvider(p trace.TracerProvider) Option {
	return func(c *config) { c.tracers = p }
}

func (c *config) tracer() trace.Tracer {
	p := c.tracers
	if p == nil {
		p = otel.GetTracerProvider()
	}
	return p.Tracer(spanScope)
}

// startReleaseSpan starts the span of Unlock.
func (l *Lock) startReleaseSpan(ctx context.Context) trace.Span {
	_, span := l.session.tracer.Start(ctx, spanRelease, trace.WithSpanKind(trace.SpanKindClient))
	if span.IsRecording() {
		span.SetAttributes(attrSession.String(hex.EncodeToString(l.session.id)), attrLock.String(l.name))
	}
	return span
}

// traceContext returns what a request carries of its span, or nil if that belongs to no trace. It is
// sent even if the trace is not sampled, so that the agent does not begin a trace of its own.
func traceContext(span trace.Span) *raftlockv1.Trace {
	if span == nil || !span.SpanContext().IsValid() {
		return nil
	}
	c := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(trace.ContextWithSpan(context.Background(), span), c)
	return &raftlockv1.Trace{Traceparent: c.Get("traceparent"), Tracestate: c.Get("tracestate")}
}

func endReleaseSpan(span trace.Span, err error) {
	defer span.End()
	switch {
	case !span.IsRecording():
	case err != nil:
		recordFailure(span, err)
	default:
		span.SetAttributes(attrOutcome.String("released"))
	}
}

// recordFailure records a failed call in its span. ErrHeld and a cancelled wait do not set the
// span's error status, because they are not faults of the service.
func recordFailure(span trace.Span, err error) {
	outcome := "refused"
	var e *Error
	if errors.As(err, &e) {
		if e.Applied == AppliedUnknown {
			outcome = "unknown"
		}
		span.SetAttributes(attrReason.String(strings.TrimPrefix(e.Reason.String(), "REASON_")))
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		outcome = "cancelled"
	}
	span.SetAttributes(attrOutcome.String(outcome))
	unreachable := errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrNoLeader)
	if unreachable || outcome != "cancelled" && !errors.Is(err, ErrHeld) {
		span.SetStatus(codes.Error, err.Error())
	}
}

// propagate sends the trace context of ctx with a unary request.
func propagate(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if trace.SpanContextFromContext(ctx).IsValid() {
		c := propagation.MapCarrier{}
		propagation.TraceContext{}.Inject(ctx, c)
		for _, key := range c.Keys() {
			ctx = metadata.AppendToOutgoingContext(ctx, key, c[key])
		}
	}
	return call(ctx, method, req, reply, conn, opts...)
}
