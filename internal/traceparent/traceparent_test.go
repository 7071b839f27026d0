package traceparent

import (
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"
)

func TestTraceStateGoesWithItsParent(t *testing.T) {
	t.Setenv("TRACEPARENT", "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01")
	long := strings.Repeat("x", 256)
	for _, c := range []struct{ state, want string }{
		{"ot=th:8, vendor=abc", "ot=th:8,vendor=abc"},
		{"", ""},
		{"a=é\n", ""},
		{"a=" + long + ",b=" + long, ""},
	} {
		t.Setenv("TRACESTATE", c.state)
		ctx := Continue(t.Context())
		for _, span := range []trace.Span{trace.SpanFromContext(ctx), Span(ctx)} {
			if got := span.SpanContext(); !got.IsSampled() || got.TraceState().String() != c.want {
				t.Errorf("%q: got %q, want %q; sampled: %t", c.state, got.TraceState(), c.want, got.IsSampled())
			}
		}
	}
}
