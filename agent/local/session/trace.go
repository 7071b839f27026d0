package session

import (
	"context"
	"encoding/hex"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// startSpans starts the spans of a session's request. The application's trace context decides
// whether the request is sampled. Without one, the agent's sampler decides.
func (s *session) startSpans(e *entry, t *api.Trace) *uplink.Spans {
	if s.host.cfg.Tracer == nil && t == nil {
		return nil
	}
	ctx, serve := tracing.OrNone(s.host.cfg.Tracer).Start(contextOf(t), tracing.Serve, trace.WithSpanKind(trace.SpanKindServer))
	if !tracing.Wanted(serve) {
		return nil
	}
	if serve.IsRecording() {
		serve.SetAttributes(tracing.Request.String(requestOf(e.cmd)), tracing.Session.String(hex.EncodeToString(s.id[:])))
		if e.lock != "" {
			serve.SetAttributes(tracing.Lock.String(e.lock))
		}
		if a := command.AcquireOf(e.cmd); a != nil && !slices.ContainsFunc(a.Metadata, asksForAnonymity) {
			if pid := s.holderOf(e).PID; pid != 0 {
				serve.SetAttributes(tracing.PID.Int(int(pid)))
			}
			if name := fsm.CommandOf(e.job, s.program.name); name != "" {
				serve.SetAttributes(tracing.Command.String(name))
			}
		}
	}
	return uplink.NewSpans(ctx, s.host.cfg.Tracer, serve)
}

// asksForAnonymity reports whether p is the metadata of "raftlock run --anonymous".
func asksForAnonymity(p *command.Pair) bool { return p.Key == "anonymous" && p.Value == "true" }

// contextOf returns a context with the trace that the application sent, if it sent one. The context
// only serves as a span's parent, and is never cancelled.
func contextOf(t *api.Trace) context.Context {
	return trace.ContextWithRemoteSpanContext(context.Background(), tracing.Parse(t.GetTraceparent(), t.GetTracestate()))
}

// ends finishes the spans of an entry that the cluster's answer has ended.
func (e *entry) ends(why api.Reason) {
	switch why {
	case api.Reason_REASON_OK, api.Reason_REASON_RELEASED:
		if e.acquire {
			e.spans.End(tracing.OutcomeGone, reasons.Name(why), e.token)
			return
		}
		outcome := tracing.OutcomeApplied
		if e.cmd.GetRelease() != nil {
			outcome = tracing.OutcomeReleased
		}
		e.spans.End(outcome, "", e.cmd.GetRelease().GetToken())
	case api.Reason_REASON_CANCELLED:
		e.spans.End(tracing.OutcomeCancelled, "", 0)
	default:
		outcome := tracing.OutcomeRefused
		if e.acquire && (e.answered || e.held()) {
			outcome = tracing.OutcomeGone
		}
		e.spans.End(outcome, reasons.Name(why), e.token)
	}
}

// endSpans ends all spans of a session that this agent is dropping.
func (s *session) endSpans(outcome, why string) {
	for _, e := range s.entries {
		e.spans.End(outcome, why, 0)
	}
	for _, e := range s.releases {
		e.spans.End(outcome, why, 0)
	}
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
