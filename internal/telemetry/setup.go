package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// shutdownTimeout is how long Shutdown may take. Nobody renews this host's locks until the agent has
// exited and started again, so a collector may cost at most a second. One that is 150 ms away gets six
// round trips, which is enough for a new TLS connection and the last batch.
const shutdownTimeout = 900 * time.Millisecond

// Config has the settings of Setup. Log is required.
type Config struct {
	// Instance is the agent's name, which becomes service.instance.id of the resource.
	// Version becomes service.version. An empty one is left out.
	Instance, Version string
	// Log receives export failures. Danger: it must not export its lines through this
	// Telemetry.
	Log *slog.Logger
	// ShutdownTimeout is the longest time that Shutdown may take, default 900 ms.
	ShutdownTimeout time.Duration
	// Patterns select the locks that have metrics of their own. Their labels must differ.
	Patterns []Pattern
}

// Telemetry has the traces and metrics of one process. Setup makes it, and Shutdown
// must be called at the end.
type Telemetry struct {
	instruments *Instruments
	registry    *prometheus.Registry
	metrics     *metric.MeterProvider
	traces      *sdktrace.TracerProvider // nil if no traces are to be sent
	stopSending context.CancelFunc       // cancels span exports in progress
	log         *slog.Logger
	bound       time.Duration

	once sync.Once
	err  error
}

// Setup starts metrics and traces. Handler always serves the metrics. Data leaves this
// process only in these cases:
//
//   - Traces are sent if OTEL_TRACES_EXPORTER names an exporter (otlp, console), or if
//     there is an OTLP endpoint for all signals or for traces
//     (OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT).
//   - Metrics are sent if OTEL_METRICS_EXPORTER names an exporter, or if
//     OTEL_EXPORTER_OTLP_METRICS_ENDPOINT is set. An endpoint for all signals is not
//     enough, because /metrics has the same data already, and sending it a second time
//     has a cost.
//
// The SDK itself reads all other OTEL_* variables: protocol, headers, batches,
// intervals, attributes and the sampler. If OTEL_TRACES_SAMPLER is not set, the sampler
// is parentbased_always_on, because a user who switches traces on expects to see them.
// With OTEL_SDK_DISABLED=true only Handler is left.
//
// If a variable cannot be used, Setup logs that, and the variable has no effect: locks
// must not depend on telemetry. An error means that the metrics themselves could not be
// made, and then nothing was started.
func Setup(ctx context.Context, cfg Config) (*Telemetry, error) {
	t := &Telemetry{registry: prometheus.NewRegistry(), log: cfg.Log, bound: cfg.ShutdownTimeout}
	t.bound = cmp.Or(t.bound, shutdownTimeout)
	defer logSDKErrors(cfg.Log).setupDone()
	env := readEnvironment(cfg.Log)
	who := t.resource(ctx, cfg)
	if err := t.makeMetrics(ctx, who, env, cfg.Patterns); err != nil {
		return nil, fmt.Errorf("set up metrics: %w", err)
	}
	t.makeTraces(ctx, who, env)
	t.log.Info("telemetry configured", "traces", t.traces != nil, "metrics_sent", env.metrics)
	return t, nil
}

// resource describes this process to collectors. The attributes of the environment come
// last, so they override the others.
func (t *Telemetry) resource(ctx context.Context, cfg Config) *resource.Resource {
	r, err := resource.New(ctx, resource.WithAttributes(identity(cfg)...), resource.WithTelemetrySDK(),
		resource.WithHost(), resource.WithFromEnv())
	if err != nil {
		t.log.Warn("some attributes of this process are missing in traces: look at OTEL_RESOURCE_ATTRIBUTES", "error", err)
	}
	return r
}

func (t *Telemetry) makeMetrics(ctx context.Context, who *resource.Resource, env exportSettings, patterns []Pattern) error {
	// Export the metric table's names unchanged, without unit or type suffixes.
	scraped, err := promexporter.New(promexporter.WithRegisterer(t.registry), promexporter.WithoutScopeInfo(),
		promexporter.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithoutSuffixes))
	if err != nil {
		return err
	}
	options := []metric.Option{metric.WithReader(scraped), metric.WithResource(who), metric.WithCardinalityLimit(seriesMax)}
	if env.metrics {
		if r, err := autoexport.NewMetricReader(ctx); err != nil {
			t.log.Warn("metrics are not sent: look at the OTEL_ variables", "error", err)
		} else {
			options = append(options, metric.WithReader(r))
		}
	}
	t.metrics = metric.NewMeterProvider(options...)
	if t.instruments, err = newInstruments(t.metrics.Meter(tracing.Scope), patterns); err != nil {
		return errors.Join(err, t.metrics.Shutdown(ctx))
	}
	return errors.Join(
		t.registry.Register(collectors.NewGoCollector()),
		t.registry.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
	)
}

func (t *Telemetry) makeTraces(ctx context.Context, who *resource.Resource, env exportSettings) {
	if !env.traces {
		return
	}
	exporter, err := autoexport.NewSpanExporter(ctx)
	if err != nil {
		t.log.Warn("traces are not sent: look at the OTEL_ variables", "error", err)
		return
	}
	if autoexport.IsNoneSpanExporter(exporter) {
		return
	}
	whole, cut := context.WithCancel(context.WithoutCancel(ctx)) // shutdown cancels this context
	var batches []sdktrace.BatchSpanProcessorOption
	if env.console {
		batches = append(batches, sdktrace.WithBatchTimeout(consoleDelay))
	}
	batcher := sdktrace.NewBatchSpanProcessor(cancellableExporter{exporter, whole}, batches...)
	t.stopSending = func() {
		cut()
		// The provider omits this if a flush has outlasted its timeout. With a cancelled context, it does not wait.
		_ = batcher.Shutdown(whole)
	}
	t.traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(batcher), sdktrace.WithResource(who))
}

// Instruments returns the metrics. On a nil Telemetry it returns nil, which measures
// nothing.
func (t *Telemetry) Instruments() *Instruments {
	if t == nil {
		return nil
	}
	return t.instruments
}

// TracerProvider returns the source of tracers. If no traces are to be sent, its spans
// record nothing.
func (t *Telemetry) TracerProvider() trace.TracerProvider {
	if t == nil || t.traces == nil {
		return noop.NewTracerProvider()
	}
	return t.traces
}

// propagator carries a trace between processes in the W3C headers traceparent and
// tracestate. It ignores OTEL_PROPAGATORS, because all agents and SDKs must use one
// format. Agents that export no traces propagate too, so that their callers' traces stay
// connected.
func propagator() propagation.TextMapPropagator { return propagation.TraceContext{} }

// Handler serves /metrics. It shows the metrics of the table that this agent has, those
// of the Go runtime and of the process, and those of the libraries if Libraries was
// called. On a nil Telemetry it returns nil.
func (t *Telemetry) Handler() http.Handler {
	if t == nil {
		return nil
	}
	return buffered(promhttp.HandlerFor(t.registry, promhttp.HandlerOpts{
		// Most of these errors come from scrapers that closed the connection.
		ErrorLog: slog.NewLogLogger(t.log.Handler(), slog.LevelDebug),
		// During an incident, half of the metrics are better than none.
		ErrorHandling:     promhttp.ContinueOnError,
		EnableOpenMetrics: true, // for exemplars, which link a slow call to its trace
		// Limit concurrent scrapes, because each reads the agent's state.
		MaxRequestsInFlight: 4,
	}))
}

// FlushSpans sends the queued spans now. If it is called when the agent begins to stop, Shutdown finds an
// open connection and little left to send. It returns when Shutdown does, at the latest.
func (t *Telemetry) FlushSpans() {
	if t.traces == nil {
		return
	}
	if err := t.traces.ForceFlush(context.Background()); err != nil {
		otel.Handle(err)
	}
}

// Shutdown sends what is queued, and ends the goroutines that Setup started. It returns
// when ctx ends or Config.ShutdownTimeout has passed, at the latest. What a collector has
// not accepted by then is lost. Shutdown may be called more than once.
func (t *Telemetry) Shutdown(ctx context.Context) error {
	if t == nil {
		return nil
	}
	t.once.Do(func() { t.err = t.shutdown(ctx) })
	return t.err
}

func (t *Telemetry) shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.bound)
	defer cancel()
	// Shut traces and metrics down concurrently, because each may need the whole timeout.
	// The metrics' exporter can block beyond ctx in a write, so it is left behind then.
	metrics := make(chan error, 1)
	go func() { metrics <- t.metrics.Shutdown(ctx) }()
	var traces error
	if t.traces != nil {
		defer t.stopSending()
		traces = t.traces.Shutdown(ctx)
	}
	select {
	case err := <-metrics:
		return errors.Join(traces, err)
	case <-ctx.Done():
		return cmp.Or(traces, ctx.Err())
	}
}
