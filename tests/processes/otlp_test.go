package processes

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/internal/spans"
)

// otlpEnv is the variable that tells agents and applications where to send their spans.
const otlpEnv = "OTEL_EXPORTER_OTLP_ENDPOINT"

// receiver receives spans over OTLP, like any collector.
type receiver struct {
	collector.UnimplementedTraceServiceServer
	endpoint string

	mu   sync.Mutex // guards all
	took []*otlp.ResourceSpans
}

func newReceiver(t testing.TB) *receiver {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	r := &receiver{endpoint: "http://" + l.Addr().String()}
	g := grpc.NewServer()
	collector.RegisterTraceServiceServer(g, r)
	served := make(chan struct{})
	go func() { defer close(served); _ = g.Serve(l) }()
	t.Cleanup(func() { g.Stop(); <-served })
	return r
}

// Export implements the collector's service.
func (r *receiver) Export(_ context.Context, q *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.took = append(r.took, q.ResourceSpans...)
	return &collector.ExportTraceServiceResponse{}, nil
}

// told adds the spans of an application that does not send them itself.
func (r *receiver) told(t testing.TB, service string, told []toldSpan) {
	t.Helper()
	id := func(text string) []byte {
		out, err := hex.DecodeString(text)
		must(t, err)
		return out
	}
	scope := &otlp.ScopeSpans{}
	for _, s := range told {
		scope.Spans = append(scope.Spans, &otlp.Span{
			Name: s.Name, TraceId: id(s.Trace), SpanId: id(s.Span), ParentSpanId: id(s.Parent),
			StartTimeUnixNano: s.Began, EndTimeUnixNano: s.Ended,
		})
	}
	name := &common.KeyValue{Key: "service.name", Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: service}}}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.took = append(r.took, &otlp.ResourceSpans{
		Resource: &resource.Resource{Attributes: []*common.KeyValue{name}}, ScopeSpans: []*otlp.ScopeSpans{scope},
	})
}

// environment returns variables that make a process send its spans to r, with little delay.
func (r *receiver) environment(service string) []string {
	e := []string{otlpEnv + "=" + r.endpoint, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "OTEL_BSP_SCHEDULE_DELAY=50"}
	if service != "" {
		e = append(e, "OTEL_SERVICE_NAME="+service)
	}
	return e
}

// root returns the tree whose root is the span with this name, made by this process. It
// returns nil if that span was not received yet.
func (r *receiver) root(process, name string) *spans.Span {
	return r.top(func(s *spans.Span) bool { return s.Process == process && s.Name == name && len(s.ParentSpanId) == 0 })
}

// within returns the tree of a trace whose first span was never sent, because the caller
// sends none. It returns nil if nothing of the trace was received yet.
func (r *receiver) within(trace string) *spans.Span {
	return r.top(func(s *spans.Span) bool { return hex.EncodeToString(s.TraceId) == trace })
}

// top returns the tree of received spans for whose first span meant returns true, or nil.
func (r *receiver) top(meant func(*spans.Span) bool) *spans.Span {
	r.mu.Lock()
	defer r.mu.Unlock()
	trees := spans.Trees(r.took)
	if i := slices.IndexFunc(trees, meant); i >= 0 {
		return trees[i]
	}
	return nil
}

// shapeOf returns the names of the spans in a tree, for example "serve(forward wait)".
func shapeOf(s *spans.Span) string {
	if s == nil {
		return "nothing"
	}
	var below []string
	for _, b := range s.Below {
		if !isDelay(b) {
			below = append(below, shapeOf(b))
		}
	}
	if below == nil {
		return s.Name
	}
	return s.Name + "(" + strings.Join(below, " ") + ")"
}

// isDelay reports whether a span is one of those that appear only if their step was slow, as any can be on a busy host.
func isDelay(s *spans.Span) bool {
	switch s.Name {
	case "open session", "no agent", "no leader", "backlog":
		return true
	}
	return false
}

// json returns some traces in OTLP's JSON format. That is the JSON format of protobuf
// with two exceptions: ids are hexadecimal, and enums are numbers.
func (r *receiver) json(traces ...*spans.Span) ([]byte, error) {
	text, err := protojson.MarshalOptions{UseEnumNumbers: true}.Marshal(r.of(traces))
	if err != nil {
		return nil, err
	}
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		return nil, err
	}
	if err := hexIDs(tree); err != nil {
		return nil, err
	}
	return json.MarshalIndent(tree, "", " ")
}

// of returns all received spans that belong to some traces.
func (r *receiver) of(traces []*spans.Span) *otlp.TracesData {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := &otlp.TracesData{}
	for _, from := range r.took {
		from = proto.CloneOf(from)
		for _, scope := range from.ScopeSpans {
			scope.Spans = slices.DeleteFunc(scope.Spans, func(s *otlp.Span) bool {
				return !slices.ContainsFunc(traces, func(x *spans.Span) bool { return slices.Equal(x.TraceId, s.TraceId) })
			})
		}
		from.ScopeSpans = slices.DeleteFunc(from.ScopeSpans, func(s *otlp.ScopeSpans) bool { return len(s.Spans) == 0 })
		if len(from.ScopeSpans) > 0 {
			out.ResourceSpans = append(out.ResourceSpans, from)
		}
	}
	return out
}

func hexIDs(tree any) error {
	switch x := tree.(type) {
	case []any:
		for _, below := range x {
			if err := hexIDs(below); err != nil {
				return err
			}
		}
	case map[string]any:
		for key, below := range x {
			text, isText := below.(string)
			if isText && slices.Contains([]string{"traceId", "spanId", "parentSpanId"}, key) {
				id, err := base64.StdEncoding.DecodeString(text)
				if err != nil {
					return err
				}
				x[key] = hex.EncodeToString(id)
				continue
			}
			if err := hexIDs(below); err != nil {
				return err
			}
		}
	}
	return nil
}

// tracing returns an application's tracer provider. Each span is sent as soon as it ends.
// If the variable otlpEnv is not set, there are no spans.
func tracing(getenv func(string) string) (*sdktrace.TracerProvider, error) {
	if getenv(otlpEnv) == "" {
		return sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.NeverSample())), nil
	}
	out, err := otlptracegrpc.New(context.Background())
	if err != nil {
		return nil, err
	}
	return sdktrace.NewTracerProvider(sdktrace.WithSyncer(out)), nil
}
