package telemetry

import (
	"context"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// cancellableExporter cancels its exports when the context in the field sending ends. The
// OpenTelemetry SDK flushes its queue without Shutdown's context, so a dead collector would
// otherwise keep a goroutine running for 30 s after Shutdown.
type cancellableExporter struct {
	sdktrace.SpanExporter
	sending context.Context
}

// ExportSpans implements sdktrace.SpanExporter.
func (c cancellableExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.sending, cancel)()
	return c.SpanExporter.ExportSpans(ctx, spans)
}
