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
// the same attribute names.
const (
	spanScope   = "github.com/raftlock/raftlock/sdk/go"
	spanAcquire = "raftlock.acquire" // from the call of Lock or TryLock to its return
	spanRelease = "raftlock.release" // from the call of Unlock to its return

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

// startSpan starts the span of a request. It also returns the trace context to send with
// the request, or nil if the call belongs to no trace. The trace context is sent even if
// the trace is not sampled, so that the agent does not begin a trace of its own.
func (s *Session) startSpan(ctx context.Context, name string) (trace.Span, *raftlockv1.Trace) {
	ctx, span := s.tracer.Start(ctx, name, trace.WithSpanKind(trace.SpanKindClient))
	if span.IsRecording() {
		span.SetAttributes(attrSession.String(hex.EncodeToString(s.id)))
	}
	if !span.SpanContext().IsValid() {
		return span, nil
	}
	c := &propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, c)
	return span, &raftlockv1.Trace{Traceparent: c.Get("traceparent"), Tracestate: c.Get("tracestate")}
}

// endAcquireSpan ends the span of Lock or TryLock and records the result.
func endAcquireSpan(span trace.Span, l *Lock, err error) {
	defer span.End()
	switch {
	case !span.IsRecording():
	case err != nil:
		recordFailure(span, err)
	default:
		token, _ := l.Token() // 0 if it is lost already
		span.SetAttributes(attrOutcome.String("held"), attrToken.Int64(int64(token)))
	}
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
