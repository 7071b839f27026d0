package telemetry

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// LogHandler adds trace_id and span_id to every line that is logged during a span. With
// them, a reader can go from a line of the log to its trace, and back. Lines that are
// logged without a context do not change.
func LogHandler(to slog.Handler) slog.Handler { return &logHandler{to} }

type logHandler struct{ slog.Handler }

// Handle implements slog.Handler.
func (h *logHandler) Handle(ctx context.Context, r slog.Record) error {
	if s := trace.SpanContextFromContext(ctx); s.IsValid() {
		r = r.Clone() // a record shares its attributes with its copies
		r.AddAttrs(slog.String(key.TraceID, s.TraceID().String()), slog.String(key.SpanID, s.SpanID().String()))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logHandler{h.Handler.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler. The two ids become part of the group, because slog
// has no way to add an attribute outside it.
func (h *logHandler) WithGroup(name string) slog.Handler {
	return &logHandler{h.Handler.WithGroup(name)}
}
