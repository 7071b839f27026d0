package uplink

// This file prints the leader's account of a wait, for spans and log lines.

import (
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// leftBefore is Account.Ended for a first holder that has left only its minimum time.
const leftBefore = "kept"

// FirstHolder returns an account that covers no time, and only names the holder in an acquire's answer. It stands
// in for the leader's, if that never arrives.
func FirstHolder(f *linkpb.Proposed) *linkpb.Account {
	a := &linkpb.Account{Holder: f.HeldBy, Pid: f.HolderPid, Command: f.HolderCommand, Trace: f.Holder, Partial: true}
	if len(f.HeldBy.GetSession()) == 0 {
		a.Ended = leftBefore
	}
	return a
}

// gapMin is how much longer than a whole account a wait may be, because messages take time.
const gapMin = 500 * time.Millisecond

// unknown returns the time of a wait that its account does not cover. Even a whole account has only the last stay
// in the queue, and a plain acquire may have waited before that: behind its owner, or until its place expired.
func unknown(a *linkpb.Account, waited time.Duration) time.Duration {
	gap := max(waited-time.Duration(a.GetSeenNanos()), 0)
	if a != nil && !a.Partial && gap < gapMin {
		return 0
	}
	return gap
}

func holderSpan(a *linkpb.Account) trace.SpanContext {
	return tracing.Parse(a.GetTrace().GetTraceparent(), a.GetTrace().GetTracestate())
}

// describe adds an account, which may be nil, to the span of a wait or of a refusal.
func describe(span trace.Span, a *linkpb.Account, waited time.Duration) {
	all := make([]attribute.KeyValue, 0, 11)
	add := func(known bool, kv attribute.KeyValue) {
		if known {
			all = append(all, kv)
		}
	}
	if by := a.GetHolder(); by != nil {
		all = append(all, tracing.HolderToken.Int64(int64(by.Token)), tracing.HolderOwner.String(by.Owner), tracing.HolderMode.String(ModeName(by.Mode)))
		add(by.Agent != "", tracing.HolderAgent.String(by.Agent)) // a plain hold is attached to no agent
		add(a.Pid != 0, tracing.HolderPID.Int(int(a.Pid)))
		add(a.Command != "", tracing.HolderCommand.String(a.Command))
		if sc := holderSpan(a); sc.IsValid() {
			span.AddLink(tracing.HolderLink(sc, all...))
		}
		add(a.HeldNanos != 0, tracing.HolderSeconds.Float64(time.Duration(a.HeldNanos).Seconds()))
		add(a.Ended != "", tracing.HolderEnded.String(a.Ended))
	}
	add(a.GetSeenNanos() != 0, tracing.WaitHolders.Int64(int64(a.GetHolders())))
	add(a.GetKeptNanos() != 0, tracing.WaitKeptSeconds.Float64(time.Duration(a.GetKeptNanos()).Seconds()))
	add(unknown(a, waited) != 0, tracing.WaitUnknownSeconds.Float64(unknown(a, waited).Seconds()))
	span.SetAttributes(all...)
}

// LogAttrs returns what describe adds to a span, as the attributes of a log line.
func LogAttrs(a *linkpb.Account, waited time.Duration) (attrs []any) {
	rounded := func(name string, d time.Duration) slog.Attr { return slog.Duration(name, d.Round(time.Millisecond)) }
	add := func(known bool, attr ...any) {
		if known {
			attrs = append(attrs, attr...)
		}
	}
	if by := a.GetHolder(); by != nil {
		attrs = []any{"holder", by.Owner, "holder_token", by.Token}
		add(a.Pid != 0, "holder_pid", a.Pid)
		add(a.Command != "", "holder_command", a.Command)
		attrs = append(attrs, "holder_mode", ModeName(by.Mode))
		add(holderSpan(a).IsValid(), "holder_trace", holderSpan(a).TraceID().String())
		add(a.HeldNanos != 0, rounded("holder_for", time.Duration(a.HeldNanos)))
		add(a.Ended != "", "holder_ended", a.Ended)
	}
	add(a.GetSeenNanos() != 0, "holders", a.GetHolders())
	add(a.GetKeptNanos() != 0 || a.GetEnded() == leftBefore, "kept", true)
	add(a.GetKeptNanos() != 0, rounded("kept_for", time.Duration(a.GetKeptNanos())))
	add(unknown(a, waited) != 0, rounded("unknown_for", unknown(a, waited)))
	return attrs
}

// ModeName returns a mode as spans and log lines show it.
func ModeName(m command.Mode) string {
	switch m {
	case command.Mode_MODE_SHARED:
		return "shared"
	case command.Mode_MODE_PERMIT:
		return "permit"
	}
	return "exclusive"
}
