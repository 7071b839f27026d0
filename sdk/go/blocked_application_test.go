package raftlock

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/raftlock/raftlock/sdk/go/internal/logqueue"
)

func TestBlockedLoggerDelaysNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, stderr := io.Pipe()
		f := newFake(t)
		s := f.session(WithLogger(slog.New(slog.NewTextHandler(stderr, nil))))
		defer func() { _, _ = unread.Close(), s.Close(t.Context()) }()

		<-granted(t)(s.Lock(t.Context(), "logged", WithHoldAtMost(time.Second))).Lost()
		l := mustLock(t, s, "next")
		working := l.Context()
		f.With(func() { f.Silent = true })
		synctest.Wait()
		time.Sleep(l.Left())
		synctest.Wait()
		if working.Err() == nil {
			t.Error("the lock's context has not ended at its deadline")
		}
	})
}

func TestBlockedLoggerDelaysNoReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, stderr := io.Pipe()
		defer func() { _ = unread.Close() }()
		f := newFake(t)
		s := f.session(WithGrace(0), WithLogger(slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))))
		l := mustLock(t, s, "a")
		f.BreakStream()
		time.Sleep(3 * s.TTL())
		if !l.Valid() {
			t.Fatal("the lock was not renewed")
		}
		began := time.Now()
		if err := s.Close(t.Context()); err != nil || time.Since(began) != logqueue.FlushMax {
			t.Errorf("Close took %v, want %v: %v", time.Since(began), logqueue.FlushMax, err)
		}
	})
}

// blockedTracer starts no span until open is closed.
type blockedTracer struct {
	noop.Tracer
	open chan struct{}
}

func (b blockedTracer) Start(ctx context.Context, name string, _ ...trace.SpanStartOption) (context.Context, trace.Span) {
	<-b.open
	return b.Tracer.Start(ctx, name)
}

func TestBlockedTracerDelaysOnlyItsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		defer func() { _ = s.Close(t.Context()) }()
		kept, limited := mustLock(t, s, "kept"), granted(t)(s.Lock(t.Context(), "limited", WithHoldAtMost(time.Second)))
		tracer := blockedTracer{open: make(chan struct{})}
		defer close(tracer.open)
		s.tracer = tracer
		go func() { _ = limited.Unlock(t.Context()) }()
		f.BreakStream()
		time.Sleep(3 * s.TTL())
		if f.Holder("limited") != 0 || !kept.Valid() {
			t.Errorf("the lock with a maximum time has holder %d; the other is valid: %v", f.Holder("limited"), kept.Valid())
		}
	})
}
