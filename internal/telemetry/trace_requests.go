package telemetry

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// Attributes of HTTP's semantic conventions.
const (
	httpMethod    = attribute.Key("http.request.method")
	httpRoute     = attribute.Key("http.route")
	httpStatus    = attribute.Key("http.response.status_code")
	httpErrorType = attribute.Key("error.type")
	urlPath       = attribute.Key("url.path")
	urlScheme     = attribute.Key("url.scheme")
)

// pathBytesMax is the length to which a span truncates a URL path. It fits "/locks/" and
// the longest percent-encoded lock name.
const pathBytesMax = 3*512 + len("/locks/")

// GRPC returns the options that make a gRPC server count its calls, and trace the
// unary ones as part of the caller's trace. Streams are not traced, because they
// last for days, and neither are health checks.
func (t *Telemetry) GRPC() []grpc.ServerOption {
	i := t.Instruments()
	options := []grpc.ServerOption{grpc.ChainUnaryInterceptor(i.unaryServer), grpc.ChainStreamInterceptor(i.streamServer)}
	if t == nil || t.traces == nil {
		return append(options, grpc.ChainUnaryInterceptor(passTraceOn))
	}
	return append(options, grpc.StatsHandler(otelgrpc.NewServerHandler(
		otelgrpc.WithTracerProvider(t.traces),
		otelgrpc.WithMeterProvider(metricnoop.NewMeterProvider()), // Instruments counts them
		otelgrpc.WithPropagators(propagator()),
		otelgrpc.WithFilter(func(c *stats.RPCTagInfo) bool { return tracedMethod(c.FullMethodName) }),
	)))
}

// tracedMethod reports whether a method exists and is to be traced. A caller may send
// any text as a method, and otelgrpc would name a span after it before gRPC looks for
// the method.
func tracedMethod(name string) bool {
	if !strings.HasPrefix(name, "/raftlock.") {
		return false
	}
	service, method, _ := strings.Cut(name[1:], "/")
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + method))
	if err != nil {
		return false
	}
	m, ok := d.(protoreflect.MethodDescriptor)
	return ok && string(m.Parent().FullName()) == service && !m.IsStreamingClient() && !m.IsStreamingServer()
}

// passTraceOn propagates the caller's trace context when this agent records no spans
// itself.
func passTraceOn(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	if parent := md.Get("traceparent"); len(parent) == 1 {
		state := strings.Join(md.Get("tracestate"), ",")
		ctx = trace.ContextWithRemoteSpanContext(ctx, tracing.Parse(parent[0], state))
	}
	return next(ctx, req)
}

// Traced traces the requests whose path isTraced accepts, as part of the caller's trace.
// Danger: Traced copies the request, so it must be the outermost handler, or
// Instruments.HTTP would not see the matched pattern.
func (t *Telemetry) Traced(next http.Handler, isTraced func(path string) bool) http.Handler {
	tracer := tracing.OrNone(tracing.Of(t.TracerProvider()))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isTraced(r.URL.Path) {
			next.ServeHTTP(w, r)
			return
		}
		ctx := propagator().Extract(r.Context(), propagation.HeaderCarrier(r.Header))
		ctx, span := tracer.Start(ctx, "HTTP", trace.WithSpanKind(trace.SpanKindServer))
		defer span.End()
		if !tracing.Wanted(span) {
			next.ServeHTTP(w, r)
			return
		}
		r = r.WithContext(ctx)
		seen := &statusWriter{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(seen, r)
		if span.IsRecording() {
			describeResponse(span, r, seen.status)
		}
	})
}

// describeResponse gives a span the attributes that are known once the request was
// answered, as the semantic conventions for HTTP servers want them. A status of 4xx is
// not an error of the server: 409 for a lock that is held is an ordinary answer. If the
// caller closed the connection, it got no status.
func describeResponse(span trace.Span, r *http.Request, status int) {
	method := methodOf(r)
	name := method
	if method == otherMethod {
		name = "HTTP"
	}
	path := r.URL.EscapedPath() // a decoded path may be invalid UTF-8, which exporters refuse
	span.SetAttributes(httpMethod.String(method), urlScheme.String("http"), urlPath.String(path[:min(len(path), pathBytesMax)]))
	if _, route, ok := strings.Cut(r.Pattern, " "); ok {
		name += " " + route
		span.SetAttributes(httpRoute.String(route))
	}
	span.SetName(name)
	if r.Context().Err() != nil {
		return
	}
	span.SetAttributes(httpStatus.Int(status))
	if status >= http.StatusInternalServerError {
		span.SetAttributes(httpErrorType.String(strconv.Itoa(status)))
		span.SetStatus(codes.Error, "") // the status code says why
	}
}

// otherMethod is the name that the semantic conventions give to an unknown method.
const otherMethod = "_OTHER"

// methodOf returns a request's method if it is a standard one, and otherwise otherMethod,
// because a custom method can have any length.
func methodOf(r *http.Request) string {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
		http.MethodConnect, http.MethodOptions, http.MethodTrace:
		return r.Method
	}
	return otherMethod
}
