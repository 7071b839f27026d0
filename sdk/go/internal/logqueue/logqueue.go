// Package logqueue logs for the SDK's own goroutines. The application's logger can block, for example on a
// full pipe, and renewals and deadlines must not wait for it.
//
// A Queue has one goroutine while it has lines. That goroutine outlives Flush if the logger blocks.
package logqueue

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"
)

const (
	// linesMax limits the lines that wait for the logger. Further ones are dropped.
	linesMax = 100_000
	// FlushMax is how long Flush waits.
	FlushMax = time.Second
)

// Queue passes lines to their loggers, in order. Its zero value is ready. Debug and Warn run no code of the
// application, so their caller may hold a mutex.
type Queue struct {
	mu      sync.Mutex // guards the rest
	lines   []line
	written chan struct{} // closed when no line is left; nil while there is no goroutine
}

type line struct {
	to     slog.Handler
	record slog.Record
}

// Debug is log.Debug, but does not wait.
func (q *Queue) Debug(log *slog.Logger, message string, details ...any) {
	q.add(log.Handler(), slog.LevelDebug, message, details)
}

// Warn is log.Warn, but does not wait.
func (q *Queue) Warn(log *slog.Logger, message string, details ...any) {
	q.add(log.Handler(), slog.LevelWarn, message, details)
}

// Flush returns when all lines are written, or after FlushMax.
func (q *Queue) Flush() {
	q.mu.Lock()
	written := q.written
	q.mu.Unlock()
	if written == nil {
		return
	}
	select {
	case <-written:
	case <-time.After(FlushMax):
	}
}

func (q *Queue) add(to slog.Handler, level slog.Level, message string, details []any) {
	if to == slog.DiscardHandler {
		return
	}
	var source [1]uintptr
	runtime.Callers(3, source[:]) // the caller of Debug or Warn
	record := slog.NewRecord(time.Now(), level, message, source[0])
	record.Add(details...)

	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) < linesMax {
		q.lines = append(q.lines, line{to, record})
	}
	if q.written == nil {
		q.written = make(chan struct{})
		go q.write()
	}
}

func (q *Queue) write() {
	ctx := context.Background() // as in log.Warn
	for l, ok := q.next(); ok; l, ok = q.next() {
		if l.to.Enabled(ctx, l.record.Level) {
			_ = l.to.Handle(ctx, l.record)
		}
	}
}

// next takes the oldest line. If there is none, the goroutine must end.
func (q *Queue) next() (l line, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		close(q.written)
		q.lines, q.written = nil, nil
		return line{}, false
	}
	l, q.lines = q.lines[0], q.lines[1:]
	return l, true
}
