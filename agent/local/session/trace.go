package session

// This file keeps the spans and the timelines for the observer. Both say where the time of a request went.

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/local/explain"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// startSpans starts the spans of a session's request. The application's trace context decides
// whether the request is sampled. Without one, the agent's sampler decides.
func (o *observer) startSpans(e *entry, t *api.Trace) *uplink.Spans {
	s, tracer := o.s, o.h.cfg.Tracer
	if tracer == nil && t == nil {
		return nil
	}
	ctx, serve := tracing.OrNone(tracer).Start(contextOf(t), tracing.Serve, trace.WithSpanKind(trace.SpanKindServer))
	if !tracing.Wanted(serve) {
		return nil
	}
	if serve.IsRecording() {
		serve.SetAttributes(tracing.Request.String(requestOf(e.cmd)), tracing.Session.String(s.name()))
		if e.lock != "" {
			serve.SetAttributes(tracing.Lock.String(e.lock))
		}
		if a := command.AcquireOf(e.cmd); a != nil && !slices.ContainsFunc(a.Metadata, asksForAnonymity) {
			holder := s.holderOf(e)
			if holder.PID != 0 {
				serve.SetAttributes(tracing.PID.Int(int(holder.PID)))
			}
			if holder.Program != "" {
				serve.SetAttributes(tracing.Command.String(holder.Program))
			}
		}
	}
	return uplink.NewSpans(ctx, tracer, serve)
}

// asksForAnonymity reports whether p is the metadata of "raftlock run --anonymous".
func asksForAnonymity(p *command.Pair) bool { return p.Key == "anonymous" && p.Value == "true" }

// contextOf returns a context with the trace that the application sent, if it sent one. The context
// only serves as a span's parent, and is never cancelled.
func contextOf(t *api.Trace) context.Context {
	return trace.ContextWithRemoteSpanContext(context.Background(), tracing.Parse(t.GetTraceparent(), t.GetTracestate()))
}

// endSpansFor ends the spans of e with the outcome that follows from a reason of the API.
func (e *entry) endSpansFor(why api.Reason) {
	ok := why == api.Reason_REASON_OK || why == api.Reason_REASON_RELEASED
	switch {
	case why == api.Reason_REASON_CANCELLED:
		e.spans.End(tracing.OutcomeCancelled, "", 0)
	case e.acquire && (ok || e.answered || e.held()):
		e.spans.End(tracing.OutcomeGone, reasons.Name(why), e.token)
	case !ok:
		e.spans.End(tracing.OutcomeRefused, reasons.Name(why), e.token)
	case e.cmd.GetRelease() != nil:
		e.spans.End(tracing.OutcomeReleased, "", e.cmd.GetRelease().Token)
	default:
		e.spans.End(tracing.OutcomeApplied, "", 0)
	}
}

// endAllSpans ends all spans of a session that this agent is dropping.
func (o *observer) endAllSpans(outcome, why string) {
	for _, e := range o.s.entries {
		e.spans.End(outcome, why, 0)
	}
	for _, e := range o.s.releases {
		e.spans.End(outcome, why, 0)
	}
}

// wantedMode names the mode that an acquire asks for. It returns "" for one from before this agent's restart.
func (e *entry) wantedMode() string {
	if e.cmd == nil {
		return ""
	}
	return uplink.ModeName(command.TermsOf(e.cmd).GetMode())
}

// requestOf returns the name of a command for traces and metrics.
func requestOf(c *command.Command) string {
	switch c.GetKind().(type) {
	case *command.Command_Acquire, *command.Command_Take, *command.Command_LongTake:
		return "acquire"
	case *command.Command_Release:
		return "release"
	case *command.Command_SetTtl:
		return "set_ttl"
	}
	return ""
}

// sentAt estimates when the current request was sent. That was after the heartbeat before it on the stream.
func (o *observer) sentAt() time.Duration { return o.h.explain.SentAt(o.s.opener.lastBeat, o.h.now) }

func (o *observer) beginTimeline(e *entry) {
	if e.acquire {
		e.timeline = o.h.explain.Begin(e.spans, o.sentAt())
	}
}

// enterUntilQueued notes what an acquire waits for, unless the cluster has already queued or granted it.
func (o *observer) enterUntilQueued(e *entry, c explain.Cause) {
	if e.position == 0 && !e.held() {
		e.timeline.Enter(c, o.h.now)
	}
}

// endOpen ends the timeline of an open, if there is one.
func (o *observer) endOpen(outcome string) {
	o.open.End(outcome, o.h.now, o.subject)
	o.open = nil
}
