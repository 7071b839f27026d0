package traceviewer

import (
	"context"
	"sync"
	"testing"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/raftlock/raftlock/internal/spans"
	"github.com/raftlock/raftlock/tests/helpers/browser"
)

func TestPageInBrowser(t *testing.T) {
	browser.Needed(t)
	s := newServer(t)
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(ctx, func(*spans.Span, string) error { return nil }) })
	t.Cleanup(func() { stop(); serving.Wait() }) // after the browser has ended
	p := browser.Open(t, s.Link())
	p.Sees("#none", "Nobody had to wait yet.")

	data := waited("ann", "n2", 10, 30, "9", "holder.token", "7", "holder.owner", "ben", "holder.agent", "n1", "holder.command", "<i>shop")
	scope := data.ResourceSpans[0].ScopeSpans[0]
	scope.Spans = append(scope.Spans, &otlp.Span{TraceId: []byte("ann"), SpanId: []byte("x"), ParentSpanId: []byte("w"), Name: "a quick step",
		StartTimeUnixNano: scope.Spans[0].StartTimeUnixNano, EndTimeUnixNano: scope.Spans[0].StartTimeUnixNano + 1})
	s.add(data, time.Now())
	p.Sees("#summary", "For 20.00\u00a0s, the acquire waited behind <i>shop (on n1, token 7). The lock was granted after 20.00\u00a0s.")
	p.Sees("#holders", "<i>shop, token 7")
	p.Click("Show 1 quick step")
	p.Sees("#steps", "a quick step")
	p.Click("Hide quick steps")

	// What users typed stays text. The acquire that is shown stays the same until somebody chooses another.
	s.add(acquired("<b>evil</b>", time.Second), time.Now())
	p.Sees("#list", "<b>evil</b>")
	p.Sees("#lock", "deploy")
	p.Click("<b>evil</b>")
	p.Sees("#lock", "<b>evil</b>")
	p.Sees("#summary", "The acquire spent 100% of its time outside any recorded step.")
}
