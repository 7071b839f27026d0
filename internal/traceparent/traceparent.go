// Package traceparent puts the CLI's requests into the trace of the pipeline that runs it. The CLI
// records no spans: the agent's become children of the pipeline's step.
package traceparent

import (
	"context"
	"os"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

type key struct{}

// stateBytesMax is the longest TRACESTATE that agents keep. A much longer one would exceed their
// limit for headers, and fail the request.
const stateBytesMax = 512

// Continue returns a context in the trace of the variables TRACEPARENT and TRACESTATE. It ignores invalid
// values. It also ignores an unsampled trace, which would keep the agent from tracing the request at all.
//
// Use it for acquires and releases only. The renewals and reads of a long job would fill the trace.
func Continue(ctx context.Context) context.Context {
	carrier := propagation.MapCarrier{"traceparent": os.Getenv("TRACEPARENT")}
	if state := os.Getenv("TRACESTATE"); len(state) <= stateBytesMax {
		carrier["tracestate"] = state
	}
	parent := trace.SpanFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
	if !parent.SpanContext().IsSampled() {
		return ctx
	}
	return context.WithValue(trace.ContextWithSpan(ctx, parent), key{}, parent)
}

// Span returns the span that Continue has put into ctx, or nil. It is for the Go SDK's StartUnlock,
// which takes no context.
func Span(ctx context.Context) trace.Span {
	parent, _ := ctx.Value(key{}).(trace.Span)
	return parent
}
