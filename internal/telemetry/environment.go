package telemetry

import (
	"cmp"
	"errors"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
)

// exportSettings is what the OTEL_* variables ask for.
type exportSettings struct {
	traces, metrics bool
	// console is true if spans are printed to the console, and consoleDelay applies.
	console bool
}

// consoleDelay is how long a span waits before it is printed, unless
// OTEL_BSP_SCHEDULE_DELAY is set. The SDK's default of 5 s is meant for collectors.
const consoleDelay = 500 * time.Millisecond

// signal is an OpenTelemetry signal: traces or metrics.
type signal struct {
	name     string // TRACES
	exporter string // the variable that names the exporter
	known    []string
	// general is true if OTEL_EXPORTER_OTLP_ENDPOINT alone enables this signal.
	general bool
}

var (
	traceSignal  = signal{"TRACES", "OTEL_TRACES_EXPORTER", []string{"otlp", "console", "none"}, true}
	metricSignal = signal{"METRICS", "OTEL_METRICS_EXPORTER", []string{"otlp", "console", "prometheus", "none"}, false}
)

// readEnvironment reads the variables that decide whether anything is sent at all. It
// logs a warning for each variable that has no effect, or a surprising one. The SDK
// itself reads where and how to send.
func readEnvironment(log *slog.Logger) exportSettings {
	switch disabled := strings.TrimSpace(os.Getenv("OTEL_SDK_DISABLED")); {
	case strings.EqualFold(disabled, "true"):
		return exportSettings{}
	case disabled != "" && !strings.EqualFold(disabled, "false"):
		log.Warn("OTEL_SDK_DISABLED has no effect: write true to switch traces off", "value", disabled)
	}
	for name := range strings.SplitSeq(os.Getenv("OTEL_PROPAGATORS"), ",") {
		switch strings.TrimSpace(name) {
		case "", "tracecontext", "baggage":
		default:
			log.Warn("OTEL_PROPAGATORS is not read: agents take and pass on W3C's traceparent header only", "value", name)
		}
	}
	traces, metrics := traceSignal.isExported(log), metricSignal.isExported(log)
	return exportSettings{
		traces: traces, metrics: metrics,
		console: os.Getenv(traceSignal.exporter) == "console" && os.Getenv("OTEL_BSP_SCHEDULE_DELAY") == "",
	}
}

// isExported reports whether a signal is to be sent. A named exporter overrides an
// endpoint, and an empty variable counts as not set. "prometheus" asks for metrics over
// HTTP, which this agent already has at /metrics: the SDK's exporter would only open
// another port for them.
func (s signal) isExported(log *slog.Logger) bool {
	exporter := s.normalizeExporter()
	variable := "OTEL_EXPORTER_OTLP_" + s.name + "_ENDPOINT"
	endpoint := os.Getenv(variable)
	if endpoint == "" && (s.general || exporter == "otlp") {
		variable = "OTEL_EXPORTER_OTLP_ENDPOINT"
		endpoint = os.Getenv(variable)
	}
	switch exporter {
	case "none", "prometheus":
		return false
	case "":
		if endpoint == "" {
			return false
		}
	case "console":
		return true
	case "otlp":
	default:
		log.Warn(s.exporter+" names no exporter, so nothing is sent: write one of "+strings.Join(s.known, ", "), "value", exporter)
		return false
	}
	protocol := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_"+s.name+"_PROTOCOL"), os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"))
	if err := wrongEndpoint(endpoint, protocol); err != nil {
		log.Warn(variable+" cannot be used, so nothing is sent to it", "error", err)
		return false
	}
	return true
}

// normalizeExporter returns the named exporter without spaces and in lower case. It
// also writes that form back to the variable, because the SDK reads the variable again
// and accepts no other form.
func (s signal) normalizeExporter() string {
	given := os.Getenv(s.exporter)
	exporter := strings.ToLower(strings.TrimSpace(given))
	if exporter != given {
		_ = os.Setenv(s.exporter, exporter) // Setenv fails only for invalid names or values
	}
	return exporter
}

// wrongEndpoint returns an error for an endpoint that the SDK would misunderstand: if
// the SDK cannot read a URL, it sends to localhost. The error omits the endpoint, which may have a password.
func wrongEndpoint(endpoint, protocol string) error {
	if endpoint == "" {
		return nil // the SDK's default
	}
	u, err := url.Parse(endpoint)
	if err == nil && (u.Host != "" || protocol == "grpc") {
		return nil
	}
	return errors.New("its value is not a URL: write it with http:// or https://, such as http://localhost:4318")
}

// identity returns the attributes that describe this process. The environment may
// override them.
func identity(cfg Config) []attribute.KeyValue {
	out := []attribute.KeyValue{semconv.ServiceName("raftlock")}
	if cfg.Instance != "" {
		out = append(out, semconv.ServiceInstanceID(cfg.Instance))
	}
	if cfg.Version != "" {
		out = append(out, semconv.ServiceVersion(cfg.Version))
	}
	return out
}
