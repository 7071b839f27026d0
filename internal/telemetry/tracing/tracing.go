package tracing

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// Limits for what Parse reads. Version 00 of the W3C's format has 55 bytes. The W3C
// asks that at least 512 bytes of a tracestate are kept.
const (
	parentBytesMax = 128
	stateBytesMax  = 512
)

// carrier is one trace context as two strings.
type carrier struct{ parent, state string }

func (c *carrier) Get(key string) string {
	switch key {
	case "traceparent":
		return c.parent
	case "tracestate":
		return c.state
	}
	return ""
}

func (c *carrier) Set(key, value string) {
	switch key {
	case "traceparent":
		c.parent = value
	case "tracestate":
		c.state = value
	}
}

func (*carrier) Keys() []string { return []string{"traceparent", "tracestate"} }

// Parse reads a W3C trace context that arrived over a connection. If it cannot be read,
// Parse returns the zero value, which is not valid.
func Parse(parent, state string) trace.SpanContext {
	if parent == "" || len(parent) > parentBytesMax {
		return trace.SpanContext{}
	}
	if len(state) > stateBytesMax {
		state = ""
	}
	ctx := propagation.TraceContext{}.Extract(context.Background(), &carrier{parent, state})
	return trace.SpanContextFromContext(ctx)
}

// Format is the inverse of Parse. It returns empty strings for a context that is not
// valid.
func Format(sc trace.SpanContext) (parent, state string) {
	c := &carrier{}
	propagation.TraceContext{}.Inject(trace.ContextWithSpanContext(context.Background(), sc), c)
	return c.parent, c.state
}

// Of returns a provider's tracer. It returns nil if the tracer would record nothing, so
// that the caller builds no spans for it.
func Of(p trace.TracerProvider) trace.Tracer {
	if _, none := p.(noop.TracerProvider); none || p == nil {
		return nil
	}
	return p.Tracer(Scope)
}

// OrNone returns t. If t is nil, it returns a tracer that records nothing but passes
// trace contexts on.
func OrNone(t trace.Tracer) trace.Tracer {
	if t == nil {
		return noop.NewTracerProvider().Tracer(Scope)
	}
	return t
}

// Wanted reports whether the span is recorded here, or sampled so that another process
// may record it.
func Wanted(s trace.Span) bool { return s.IsRecording() || s.SpanContext().IsSampled() }

// End ends a span with an outcome and, unless it is empty, a reason.
func End(s trace.Span, outcome, reason string) {
	if s.IsRecording() {
		s.SetAttributes(Outcome.String(outcome))
		if reason != "" {
			s.SetAttributes(Reason.String(reason))
		}
		if failed(outcome, reason) {
			s.SetStatus(codes.Error, reason)
		}
	}
	s.End()
}

// failed reports whether a span's status is an error. By OpenTelemetry's conventions for
// servers, only failures of the service count, not expected refusals (lock held, invalid
// request, limit reached).
func failed(outcome, reason string) bool {
	switch outcome {
	case OutcomeGone, OutcomeUnknown:
		return true
	case OutcomeRefused:
		return reason == "" || reason == "UNSPECIFIED" || reason == "NO_LEADER" || reason == "NO_QUORUM"
	}
	return false
}

// HolderLink returns a link to the acquire that holds a lock. holder has the attributes
// of the holder that the caller knows.
func HolderLink(sc trace.SpanContext, holder ...attribute.KeyValue) trace.Link {
	return trace.Link{SpanContext: sc, Attributes: append([]attribute.KeyValue{Link.String(LinkHolder)}, holder...)}
}
