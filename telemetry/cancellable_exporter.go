package telemetry

import (
	"context"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// cancellableExporter is an exporter whose exports are also canceled when the context sending ends.
// The SDK sends what is left in its queue from a goroutine that Shutdown's context does
// not reach. If the collector is dead, that goroutine would go on for half a minute
// after Shutdown.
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
