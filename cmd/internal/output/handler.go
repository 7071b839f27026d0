package output

import (
	"context"
	"log/slog"
	"time"
)

// Handler returns a log handler that passes lines on to h, which must write to w. Half of the queue
// is reserved for warnings and errors. If lines were dropped, their number is logged to h as a
// warning.
func (w *Writer) Handler(h slog.Handler) slog.Handler {
	log := slog.New(h)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.report = func(lines int, since time.Time) {
		log.Warn("log lines were left out: nobody read them in time, or the file could not be written to", "lines", lines, "since", since)
	}
	return &handler{h, w}
}

type handler struct {
	slog.Handler
	w *Writer
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn && !h.w.hasRoom() {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// hasRoom reports whether the queue has room for a line that is neither a warning nor an error. If
// not, it counts the line as dropped.
func (w *Writer) hasRoom() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bytes > queueBytes/2 {
		w.leave()
		return false
	}
	return true
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.Handler.WithAttrs(attrs), h.w}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.Handler.WithGroup(name), h.w}
}
