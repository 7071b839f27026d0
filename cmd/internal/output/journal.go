package output

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// ToJournal reports whether to is a Writer whose file is systemd's journal. JOURNAL_STREAM names
// that file. Its presence proves nothing, because processes with another output inherit it too.
func ToJournal(to io.Writer) bool {
	w, ok := to.(*Writer)
	var file unix.Stat_t
	return ok && unix.Fstat(w.file, &file) == nil && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", file.Dev, file.Ino)
}

// JournalWriter begins each line with the prefix from which the journal takes its priority
// (sd-daemon(3)). Each write must consist of whole lines.
type JournalWriter struct {
	To    io.Writer
	Level slog.Level
}

// Write implements io.Writer.
func (j *JournalWriter) Write(lines []byte) (int, error) {
	var marked []byte
	for line := range bytes.Lines(lines) {
		marked = append(marked, priorityPrefix(j.Level)...)
		marked = append(marked, line...)
	}
	if _, err := j.To.Write(marked); err != nil {
		return 0, err
	}
	return len(lines), nil
}

func priorityPrefix(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "<3>"
	case level >= slog.LevelWarn:
		return "<4>"
	case level >= slog.LevelInfo:
		return "<6>"
	}
	return "<7>"
}

// JournalHandler returns the handler that format makes, with each record's level as its priority in
// the journal.
func JournalHandler(to io.Writer, format func(io.Writer) slog.Handler) slog.Handler {
	out := &JournalWriter{To: to}
	return journalHandler{Handler: format(out), mu: new(sync.Mutex), out: out}
}

type journalHandler struct {
	slog.Handler
	mu  *sync.Mutex // guards out, which all derived handlers share
	out *JournalWriter
}

// Handle implements slog.Handler.
func (h journalHandler) Handle(ctx context.Context, r slog.Record) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.out.Level = r.Level
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

// WithGroup implements slog.Handler.
func (h journalHandler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
