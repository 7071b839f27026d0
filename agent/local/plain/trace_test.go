package plain

import (
	"context"
	"slices"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// The spans of a plain request are below the caller's span. Each time that its wait asks
// again, this is part of the wait span. The wait span links to the holder's span.
func TestPlainAcquireIsOneTree(t *testing.T) {
	const holder = "00-11111111111111111111111111111111-2222222222222222-01"
	cases := []struct {
		name  string
		then  func(s *cluster, hangUp func())
		spans []string // the names, each below its parent, in the order in which they ended
		ends  string   // the outcome of the wait span
	}{
		{"granted", func(s *cluster, _ func()) {
			s.changed("x")
			s.applied(s.proposal(), plainHeld)
		}, []string{"caller/forward", "wait/forward", "caller/wait"}, tracing.OutcomeHeld},
		{"its caller hangs up", func(s *cluster, hangUp func()) {
			hangUp()
			s.applied(s.proposal(), &command.Result{}) // the cancel
		}, []string{"caller/forward", "caller/wait"}, tracing.OutcomeCancelled},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, s *cluster) {
				r := tracetest.NewSpanRecorder()
				s.c.cfg.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(r)).Tracer(tracing.Scope)
				ctx, caller := s.c.cfg.Tracer.Start(t.Context(), "caller")
				ctx, hangUp := context.WithCancel(ctx)
				defer hangUp()
				a := s.plainlyFor(ctx, 9*time.Second, "r")
				s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
					Id: s.proposal().Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED, Result: plainWaits, Holder: &linkpb.Trace{Traceparent: holder},
					HeldBy: &command.Holder{Session: []byte{1}},
				}}})
				c.then(s, hangUp)
				<-a.done
				caller.End()
				names := map[trace.SpanID]string{}
				for _, x := range r.Started() {
					names[x.SpanContext().SpanID()] = x.Name()
				}
				var spans []string
				for _, x := range r.Ended() {
					if x.Name() == "caller" {
						continue
					}
					spans = append(spans, names[x.Parent().SpanID()]+"/"+x.Name())
					if x.Name() == "wait" && (!slices.Contains(x.Attributes(), tracing.Outcome.String(c.ends)) || len(x.Links()) != 1) {
						t.Errorf("the wait ends with %v, and links to %v", x.Attributes(), x.Links())
					}
				}
				if !slices.Equal(spans, c.spans) {
					t.Errorf("spans %q, want %q", spans, c.spans)
				}
			})
		})
	}
}
