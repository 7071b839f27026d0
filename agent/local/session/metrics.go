package session

// This file makes sure that the observer records each answer, outcome and end once, however often it hears of them.

import (
	"cmp"
	"time"

	"github.com/raftlock/raftlock/agent/local/explain"
	"github.com/raftlock/raftlock/agent/local/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// measured tracks which metrics were recorded for a request, so that a repeated request is counted
// once. A timestamp is 0 if the event happened before this agent restarted.
type measured struct {
	asked, queued, granted time.Duration
	seen                   time.Duration // when HoldAges first saw the hold
	answered               bool
	out                    bool // the request's outcome was counted
	ended                  bool // the end of the hold was counted
}

// countAnswer measures the first answer to a request.
func (o *observer) countAnswer(e *entry, why api.Reason) {
	if m := &e.measured; !m.answered && m.asked != 0 {
		m.answered = true
		o.h.cfg.Metrics.Answered(requestOf(e.cmd), reasons.Name(why), o.h.now-m.asked)
	}
}

// finishAcquire counts the outcome of an acquire and ends its timeline, unless that was done before.
func (o *observer) finishAcquire(e *entry, outcome string) {
	m, metrics := &e.measured, o.h.cfg.Metrics
	if m.out || !e.acquire {
		return
	}
	m.out = true
	outcome = translate.OutcomeAt(outcome, o.h.reach)
	e.timeline.End(outcome, o.h.now, func() explain.Subject { return o.subjectOf(e) })
	e.timeline = nil
	metrics.Acquired(outcome)
	if outcome == measure.Granted {
		metrics.Took(e.lock)
	}
	switch {
	case m.queued != 0:
		metrics.Waited(e.spans.Context(), translate.OutcomeOfWait(outcome), o.h.now-m.queued)
	case m.asked != 0:
		metrics.AcquireAnswered(e.spans.Context(), outcome, o.h.now-m.asked)
	}
}

// finish records how a hold ended. If the application never saw a grant, it records the acquire's
// outcome instead.
func (o *observer) finish(e *entry, event endEvent, outcome string) {
	if !e.acquire {
		return
	}
	if !e.reported() {
		if why, ok := unansweredAs[outcome]; ok {
			o.countAnswer(e, why)
		}
		o.finishAcquire(e, outcome)
		return
	}
	m := &e.measured
	if m.ended {
		return
	}
	m.ended = true
	end := o.s.endingOf(e, event)
	o.logLoss(e, end)
	o.recordEnd(e, end)
	o.h.cfg.Metrics.Released(end.how)
	if m.granted != 0 {
		o.h.cfg.Metrics.HeldFor(end.how, o.h.now-m.granted)
	}
}

// unansweredAs gives the reason label in metrics for a request that ended without an answer.
var unansweredAs = map[string]api.Reason{
	measure.Cancelled: api.Reason_REASON_CANCELLED,
	measure.Ended:     api.Reason_REASON_SESSION_ENDED,
}

// finishFor is like finish, for any request that ends with a reason of the API.
func (o *observer) finishFor(e *entry, why api.Reason) {
	o.countAnswer(e, why)
	if e.acquire && !e.reported() && !e.measured.out {
		o.h.recordRefusal(e.spans.Context(), o.s.opener.peer, e.lock, why, "")
	}
	event := onRelease
	switch {
	case why == api.Reason_REASON_LOST:
		event = onMissing
	case why == api.Reason_REASON_REVOKED || e.revoked && why != api.Reason_REASON_RELEASED:
		event = onRevocation
	case why == api.Reason_REASON_SESSION_ENDED, why == api.Reason_REASON_EXPIRED:
		event = onSessionEnd
	}
	o.finish(e, event, translate.Outcome(why))
}

// rpcOf returns the kind of request that a command carries out. Without one, it is an acquire from before
// this agent's start.
func rpcOf(c *command.Command) string {
	switch c.GetKind().(type) {
	case *command.Command_Release:
		return measure.SessionRelease
	case *command.Command_SetTtl:
		return measure.SessionSetTTL
	case *command.Command_Convert:
		return measure.SessionConvert
	case *command.Command_Describe:
		return measure.SessionDescribe
	case *command.Command_SetMinimum:
		return measure.SessionSetMinimum
	}
	return measure.SessionAcquire
}

// HoldAges lists the holds that Census counts. The grant of a hold from before this agent's start is not
// known, so its age counts from the first call that saw it.
func (h *Host) HoldAges() (holds []measure.Hold) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.cfg.Clock()
	for _, s := range h.sessions {
		for _, e := range s.entries {
			if m := &e.measured; e.inUse() && now < s.lease.deadlineOf(e) {
				m.seen = cmp.Or(m.seen, now)
				holds = append(holds, measure.Hold{Lock: e.lock, Age: now - cmp.Or(m.granted, m.seen)})
			}
		}
	}
	return holds
}
