package logqueue

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// gate is a handler for warnings that blocks until open is closed.
type gate struct {
	slog.Handler
	open     chan struct{}
	messages []string
}

func (g *gate) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (g *gate) Handle(_ context.Context, r slog.Record) error {
	<-g.open
	g.messages = append(g.messages, r.Message)
	return nil
}

func TestBlockedLoggerGetsTheOldestLinesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		g := &gate{open: make(chan struct{})}
		log, began := slog.New(g), time.Now()
		q.Debug(log, "below the logger's level")
		q.Warn(log, "0")
		q.Flush()
		for i := range linesMax + 10 {
			q.Warn(log, strconv.Itoa(i+1))
		}
		close(g.open)
		q.Flush()
		if took := time.Since(began); took != FlushMax || len(g.messages) != 1+linesMax {
			t.Fatalf("%d lines after %v, want %d after %v", len(g.messages), took, 1+linesMax, FlushMax)
		}
		for i, got := range g.messages {
			if got != strconv.Itoa(i) {
				t.Fatalf("line %d is %q", i, got)
			}
		}
	})
}
