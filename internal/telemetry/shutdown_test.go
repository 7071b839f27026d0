package telemetry

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// slowFlush is a metric reader and a span exporter whose Shutdown takes its time, and ignores its context.
type slowFlush struct {
	metric.Reader
	sdktrace.SpanExporter
	takes time.Duration
	done  atomic.Int32
}

func (s *slowFlush) Shutdown(context.Context) error {
	time.Sleep(s.takes)
	s.done.Add(1)
	return nil
}

func TestFlushSpansSendsAtOnce(t *testing.T) {
	at := newCollector(t)
	clean(t, map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": at.address, "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"})
	tel := setUp(t, Config{})
	_, span := tel.TracerProvider().Tracer("test").Start(t.Context(), "acquire")
	span.End()
	tel.FlushSpans()
	at.mu.Lock()
	defer at.mu.Unlock()
	if len(at.spans) != 1 {
		t.Errorf("the collector has the spans %v", at.spans)
	}
}

// Five round trips are enough for DNS, TCP, TLS, HTTP/2 and the last batch.
func TestShutdownTakesLessThanASecond(t *testing.T) {
	clean(t, nil)
	for takes, want := range map[time.Duration]int32{5 * 150 * time.Millisecond: 2, time.Minute: 0} {
		tel := setUp(t, Config{})
		synctest.Test(t, func(t *testing.T) {
			flush := &slowFlush{Reader: metric.NewManualReader(), takes: takes}
			tel.metrics = metric.NewMeterProvider(metric.WithReader(flush))
			tel.traces, tel.stopSending = sdktrace.NewTracerProvider(sdktrace.WithBatcher(flush)), func() {}
			begin := time.Now()
			err := tel.Shutdown(t.Context())
			if took, got := time.Since(begin), flush.done.Load(); took >= time.Second || got != want || (err != nil) != (want == 0) {
				t.Errorf("with flushes of %v, %d had finished after %v, want %d: %v", takes, got, took, want, err)
			}
			time.Sleep(takes) // until the exporters have returned
		})
	}
}
