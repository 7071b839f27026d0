package telemetry

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"
	metricspb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	tracepb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// collector receives spans and metrics over OTLP, as a real collector does, and notes
// their names. It listens on a loopback address.
type collector struct {
	tracepb.UnimplementedTraceServiceServer
	metrics
	address string

	mu       sync.Mutex // guards the rest
	spans    []string
	numbers  map[string]bool
	resource map[string]string
}

type metrics struct {
	metricspb.UnimplementedMetricsServiceServer
	c *collector
}

func newCollector(t *testing.T) *collector {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &collector{address: "http://" + l.Addr().String(), numbers: make(map[string]bool), resource: make(map[string]string)}
	c.c = c
	s := grpc.NewServer()
	tracepb.RegisterTraceServiceServer(s, c)
	metricspb.RegisterMetricsServiceServer(s, c.metrics)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Errorf("collector: %v", err)
		}
	})
	return c
}

func (c *collector) from(r *resourcepb.Resource) {
	for _, a := range r.GetAttributes() {
		c.resource[a.Key] = a.GetValue().GetStringValue()
	}
}

func (c *collector) Export(_ context.Context, r *tracepb.ExportTraceServiceRequest) (*tracepb.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rs := range r.ResourceSpans {
		c.from(rs.Resource)
		for _, ss := range rs.ScopeSpans {
			for _, s := range ss.Spans {
				c.spans = append(c.spans, s.Name)
			}
		}
	}
	return &tracepb.ExportTraceServiceResponse{}, nil
}

func (m metrics) Export(_ context.Context, r *metricspb.ExportMetricsServiceRequest) (*metricspb.ExportMetricsServiceResponse, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	for _, rm := range r.ResourceMetrics {
		m.c.from(rm.Resource)
		for _, sm := range rm.ScopeMetrics {
			for _, x := range sm.Metrics {
				m.c.numbers[x.Name] = true
			}
		}
	}
	return &metricspb.ExportMetricsServiceResponse{}, nil
}

// lines is a log that the test can read while others write to it.
type lines struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// clean empties all variables that decide what is sent, except those that set gives a
// value.
func clean(t *testing.T, set map[string]string) {
	t.Helper()
	for _, name := range []string{
		"OTEL_SDK_DISABLED", "OTEL_TRACES_EXPORTER", "OTEL_METRICS_EXPORTER", "OTEL_EXPORTER_OTLP_ENDPOINT",
		"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "OTEL_EXPORTER_OTLP_PROTOCOL",
		"OTEL_SERVICE_NAME", "OTEL_RESOURCE_ATTRIBUTES", "OTEL_TRACES_SAMPLER", "OTEL_PROPAGATORS", "OTEL_BSP_SCHEDULE_DELAY",
		"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_METRICS_PROTOCOL",
	} {
		t.Setenv(name, set[name])
	}
}

func setUp(t *testing.T, c Config) *Telemetry {
	t.Helper()
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	tel, err := Setup(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.Shutdown(context.Background()) })
	return tel
}

func scrape(t *testing.T, tel *Telemetry, accept string) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	tel.Handler().ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Fatalf("/metrics answers %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// something records at least one value for each metric of the table.
func something(t *testing.T, i *Instruments) {
	t.Helper()
	i.Acquired(measure.Granted)
	i.AcquireAnswered(noCall, measure.Granted, time.Millisecond)
	i.Waited(noCall, measure.Granted, time.Second)
	i.Released(measure.Released)
	i.HeldFor(measure.Released, time.Second)
	i.Renewed(3)
	i.BeatAnswered(time.Millisecond)
	i.Committed(time.Millisecond)
	i.Refused(measure.SessionConvert, "HELD")
	i.Called(t.Context(), "raftlock.v1.RaftLock/Get", codes.OK.String(), time.Millisecond)
	stop, err := i.Observe(func() State {
		return State{
			Active: 2, Waiters: 3, Sessions: 4, Role: Voter, Raft: &Raft{Term: 5, CommitIndex: 6, Elections: 7, State: 2},
			ClusterID: "c", Serving: true, Missing: map[string]bool{"n1": false, "n2": true}, NotCounted: map[string]bool{"n2": true},
			Slow: map[string]bool{"n1": true}, Host: &Host{DiskDelay: time.Second, StateBytes: 1, StateMaxBytes: new(uint64(2))},
			CriticalMachines: map[string]bool{"m1": true}, CriticalZones: map[string]bool{"east": false},
			Tenants: []TenantUse{{Name: "shop", Sidecars: 1}}, OwnTenant: &TenantUse{Name: "shop"},
			Holds: func() []measure.Hold {
				return []measure.Hold{{Lock: "job/a", Age: time.Second}, {Lock: "job/b", Age: 3 * time.Second}, {Lock: "other", Age: time.Minute}}
			},
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	stop, err = i.ObserveCertificate(func() time.Time { return time.Unix(1_800_000_000, 0) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
}

func TestSpansAndMetricsArrive(t *testing.T) {
	for _, c := range []struct {
		name           string
		set            map[string]string
		spans, numbers bool
		service        string
	}{
		{"an endpoint for all", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "*"}, true, false, "raftlock"},
		{"traces by name", map[string]string{"OTEL_TRACES_EXPORTER": "otlp", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "*"}, true, false, "raftlock"},
		{"metrics too", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "*", "OTEL_METRICS_EXPORTER": "otlp"}, true, true, "raftlock"},
		{"metrics alone", map[string]string{"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT": "*"}, false, true, "raftlock"},
		{"another name", map[string]string{
			"OTEL_EXPORTER_OTLP_ENDPOINT": "*", "OTEL_SERVICE_NAME": "locks", "OTEL_RESOURCE_ATTRIBUTES": "service.instance.id=z",
		}, true, false, "locks"},
		{"never sampled", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "*", "OTEL_TRACES_SAMPLER": "always_off"}, false, false, ""},
		{"switched off", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "*", "OTEL_METRICS_EXPORTER": "otlp", "OTEL_SDK_DISABLED": "true"}, false, false, ""},
		{"traces off", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "*", "OTEL_TRACES_EXPORTER": "none"}, false, false, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			at := newCollector(t)
			set := maps.Clone(c.set)
			for k, v := range set {
				set[k] = strings.Replace(v, "*", at.address, 1)
			}
			set["OTEL_EXPORTER_OTLP_PROTOCOL"] = "grpc"
			clean(t, set)
			tel := setUp(t, Config{Instance: "a", Version: "1", ShutdownTimeout: 5 * time.Second, Patterns: []Pattern{prefixed("job")}})
			something(t, tel.Instruments())
			_, span := tel.TracerProvider().Tracer(tracing.Scope).Start(t.Context(), "acquire")
			span.End()
			if err := tel.Shutdown(t.Context()); err != nil {
				t.Fatal(err)
			}
			at.mu.Lock()
			defer at.mu.Unlock()
			if got := slices.Contains(at.spans, "acquire"); got != c.spans {
				t.Errorf("spans arrived: %v, of %v", got, at.spans)
			}
			for _, m := range Table() {
				if at.numbers[m.Name] != c.numbers {
					t.Errorf("%s arrived: %v", m.Name, at.numbers[m.Name])
				}
			}
			if got := at.resource["service.name"]; got != c.service {
				t.Errorf("service.name %q, want %q", got, c.service)
			}
			want := "a"
			if strings.Contains(c.set["OTEL_RESOURCE_ATTRIBUTES"], "instance") {
				want = "z"
			}
			if c.service != "" && at.resource["service.instance.id"] != want {
				t.Errorf("service.instance.id %q, want %q", at.resource["service.instance.id"], want)
			}
		})
	}
}

// By default the SDK sends to a collector on this host. A user who has set no variable
// has no collector. So there must be no attempt to connect, and no message about a
// failure.
func TestNobodyIsDialledUnasked(t *testing.T) {
	for _, c := range []struct {
		name string
		set  map[string]string
	}{
		{"no variable", nil},
		{"a protocol alone", map[string]string{"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}},
		{"prometheus is here already", map[string]string{"OTEL_METRICS_EXPORTER": "prometheus"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			clean(t, c.set)
			var log lines
			tel := setUp(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
			_, span := tel.TracerProvider().Tracer(tracing.Scope).Start(t.Context(), "acquire")
			if span.IsRecording() {
				t.Error("a span is recorded that nobody asked for")
			}
			span.End()
			if err := tel.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			if strings.Contains(log.String(), "level=WARN") {
				t.Errorf("complains: %s", &log)
			}
		})
	}
}

// Locks must not depend on telemetry. If a variable cannot be used, that is logged, and
// the agent starts without it.
func TestWrongVariableIsLeftAside(t *testing.T) {
	clean(t, map[string]string{"OTEL_TRACES_EXPORTER": "pigeon", "OTEL_METRICS_EXPORTER": "pigeon"})
	var log lines
	tel := setUp(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	something(t, tel.Instruments())
	for _, want := range []string{"OTEL_TRACES_EXPORTER names no exporter, so nothing is sent: write one of otlp, console, none", "OTEL_METRICS_EXPORTER names no exporter"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("does not log %q: %s", want, &log)
		}
	}
	if !strings.Contains(scrape(t, tel, ""), "lock_acquire_total") {
		t.Error("/metrics is gone with it")
	}
}

// Each value that people write into the variables is either understood or named in the
// log. No variable makes the agent send spans to another place than the one it names.
func TestVariablesAsPeopleWriteThem(t *testing.T) {
	for _, c := range []struct {
		name            string
		set             map[string]string
		traces, metrics bool
		warns           string
	}{
		{"empty", map[string]string{"OTEL_TRACES_EXPORTER": "", "OTEL_EXPORTER_OTLP_ENDPOINT": "", "OTEL_SDK_DISABLED": ""}, false, false, ""},
		{"capitals and spaces", map[string]string{"OTEL_TRACES_EXPORTER": " Console "}, true, false, ""},
		{"none in capitals", map[string]string{"OTEL_TRACES_EXPORTER": "None", "OTEL_EXPORTER_OTLP_ENDPOINT": "http://localhost:4318"}, false, false, ""},
		{"two exporters", map[string]string{"OTEL_TRACES_EXPORTER": "otlp,console"}, false, false, "OTEL_TRACES_EXPORTER names no exporter"},
		{"no scheme", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "localhost:4318"}, false, false,
			`OTEL_EXPORTER_OTLP_ENDPOINT cannot be used, so nothing is sent to it" error="its value is not a URL: write it with http://`},
		{"an address without a scheme", map[string]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "127.0.0.1:4318"}, false, false, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT cannot be used"},
		{"gRPC takes a name without a scheme", map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "localhost:4317", "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}, true, false, ""},
		{"metrics without a scheme", map[string]string{"OTEL_METRICS_EXPORTER": "otlp", "OTEL_EXPORTER_OTLP_ENDPOINT": "localhost:4318"}, false, false, "cannot be used"},
		{"disabled by a number", map[string]string{"OTEL_SDK_DISABLED": "1"}, false, false, "OTEL_SDK_DISABLED has no effect: write true"},
		{"disabled in capitals", map[string]string{"OTEL_SDK_DISABLED": "TRUE", "OTEL_TRACES_EXPORTER": "console"}, false, false, ""},
		{"the usual propagators", map[string]string{"OTEL_PROPAGATORS": "tracecontext, baggage"}, false, false, ""},
		{"another propagator", map[string]string{"OTEL_PROPAGATORS": "b3,tracecontext"}, false, false, "OTEL_PROPAGATORS is not read"},
	} {
		t.Run(c.name, func(t *testing.T) {
			clean(t, c.set)
			var log lines
			got := readEnvironment(slog.New(slog.NewTextHandler(&log, nil)))
			if got.traces != c.traces || got.metrics != c.metrics {
				t.Errorf("traces %v, metrics %v", got.traces, got.metrics)
			}
			if !strings.Contains(log.String(), c.warns) || (c.warns == "") != (log.String() == "") {
				t.Errorf("logs %s", &log)
			}
		})
	}
}

// Each variable that the SDK cannot use is logged, however many there are. Its value may be a credential, and is not.
func TestEveryWrongVariableIsLogged(t *testing.T) {
	clean(t, map[string]string{"OTEL_TRACES_EXPORTER": "console", "OTEL_TRACES_SAMPLER": "traceidratio", "OTEL_RESOURCE_ATTRIBUTES": "garbage"})
	t.Setenv("OTEL_TRACES_SAMPLER_ARG", "a half")
	var log lines
	setUp(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	for want, value := range map[string]string{"OTEL_RESOURCE_ATTRIBUTES": "garbage", "sampler argument": "a half"} {
		if !strings.Contains(log.String(), want) || strings.Contains(log.String(), value) {
			t.Errorf("the log must have %q, and not %q: %s", want, value, &log)
		}
	}
}

// With OTEL_TRACES_EXPORTER=console, a span is printed soon after its end.
func TestConsole(t *testing.T) {
	clean(t, map[string]string{"OTEL_TRACES_EXPORTER": "console"})
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	usual := *os.Stdout
	*os.Stdout = *write // the exporter keeps the pointer, so the file behind it is replaced
	defer func() {
		*os.Stdout = usual
		_, _ = write.Close(), read.Close()
	}()
	tel := setUp(t, Config{})
	begin := time.Now()
	_, span := tel.TracerProvider().Tracer(tracing.Scope).Start(t.Context(), "acquire")
	span.End()
	line, err := bufio.NewReader(read).ReadString('\n')
	if took := time.Since(begin); err != nil || !strings.Contains(line, `"Name":"acquire"`) || took > 4*time.Second {
		t.Errorf("after %v, %v: %s", took, err, line)
	}
	if err := tel.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}

// The collector accepts connections but never answers.
func TestDeadCollectorHoldsNobodyUp(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	for _, protocol := range []string{"grpc", "http/protobuf"} {
		t.Run(protocol, func(t *testing.T) {
			clean(t, map[string]string{
				"OTEL_EXPORTER_OTLP_ENDPOINT": "http://" + l.Addr().String(), "OTEL_METRICS_EXPORTER": "otlp",
				"OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
			})
			const bound = 200 * time.Millisecond
			tel := setUp(t, Config{ShutdownTimeout: bound})
			_, span := tel.TracerProvider().Tracer(tracing.Scope).Start(t.Context(), "acquire")
			span.End()
			var flushing sync.WaitGroup
			flushing.Go(tel.FlushSpans)
			conn, err := l.Accept() // the flush has begun
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			begin := time.Now()
			err = tel.Shutdown(t.Context())
			flushing.Wait()
			took := time.Since(begin)
			t.Logf("bound %v, took %v", bound, took)
			if err == nil {
				t.Error("what was lost is not told")
			}
			if took > 20*bound { // far from the 10 s of one attempt, and the minute of retries
				t.Errorf("took %v, bound %v", took, bound)
			}
			if again := tel.Shutdown(t.Context()); again != err { //nolint:errorlint // the very same
				t.Errorf("repeated: %v, then %v", err, again)
			}
		})
	}
}

func TestLogsCarryTheirSpan(t *testing.T) {
	var log lines
	logger := slog.New(LogHandler(slog.NewTextHandler(&log, nil))).With("component", "x")
	c := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
	logger.InfoContext(trace.ContextWithSpanContext(t.Context(), c), "in")
	logger.Info("out")
	got := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(got) != 2 || !strings.Contains(got[0], "component=x trace_id=01000000000000000000000000000000 span_id=0200000000000000") ||
		strings.Contains(got[1], "trace_id") {
		t.Errorf("logged %q", got)
	}
}

func TestComplaintsAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lines
		c := newSDKErrors(slog.New(slog.NewTextHandler(&log, nil)))
		c.setupDone()
		for range 1000 {
			c.Handle(status.Error(codes.Unavailable, "away"))
		}
		if got := strings.Count(log.String(), "\n"); got != 1 {
			t.Errorf("%d lines", got)
		}
		time.Sleep(sendErrorInterval)
		c.Handle(status.Error(codes.Unavailable, "away"))
		if !strings.Contains(log.String(), "suppressed=999") {
			t.Errorf("does not tell how many: %s", &log)
		}
	})
}

// RaftLockAllHostsDrain takes the lowest value of all that report one.
func TestTenantsDoNotReportDraining(t *testing.T) {
	clean(t, nil)
	tel := setUp(t, Config{})
	stop, err := tel.Instruments().Observe(func() State { return State{Role: Tenant} })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	if text := scrape(t, tel, ""); strings.Contains(text, `problem="draining"`) || !strings.Contains(text, `problem="other"`) {
		t.Errorf("the scrape has:\n%s", text)
	}
}
