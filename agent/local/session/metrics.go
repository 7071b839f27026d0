package session

import (
	"time"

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

// meter records the metrics and audit events of one session's requests.
type meter struct {
	s   *session
	cfg *Config
}

// asked begins to measure a request that the application just made.
func (t meter) asked(e *entry) { e.measured.asked = t.s.host.now }

// answered measures the first answer to a request.
func (t meter) answered(e *entry, why api.Reason) {
	m := &e.measured
	if m.answered || m.asked == 0 {
		return
	}
	m.answered = true
	t.cfg.Metrics.Answered(requestOf(e.cmd), reasons.Name(why), t.s.host.now-m.asked)
}

// countAnswer counts an answer if it is a refusal. Each answer to a request passes here.
func (h *Host) countAnswer(rpc string, why api.Reason) {
	if why != api.Reason_REASON_OK {
		h.cfg.Metrics.Refused(rpc, reasons.Name(why))
	}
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

// queued records the metrics for an acquire that has entered the lock's queue.
func (t meter) queued(e *entry) {
	m := &e.measured
	if m.asked == 0 || m.queued != 0 {
		return
	}
	m.queued = t.s.host.now
	t.answered(e, api.Reason_REASON_OK)
	t.cfg.Metrics.AcquireAnswered(e.spans.Context(), measure.Queued, m.queued-m.asked)
}

// granted records the metrics and audit event for a grant that is reported to the application.
func (t meter) granted(e *entry) {
	e.measured.granted = t.s.host.now
	t.answered(e, api.Reason_REASON_OK)
	t.finished(e, measure.Granted)
	t.s.recordTaken(e)
}

// finished counts the outcome of an acquire, unless that was done before.
func (t meter) finished(e *entry, outcome string) {
	m := &e.measured
	if m.out || !e.acquire {
		return
	}
	m.out = true
	outcome = translate.OutcomeAt(outcome, t.s.host.reach)
	t.s.endTimeline(e, outcome)
	t.cfg.Metrics.Acquired(outcome)
	if outcome == measure.Granted {
		t.cfg.Metrics.Took(e.lock)
	}
	switch {
	case m.queued != 0:
		t.cfg.Metrics.Waited(e.spans.Context(), translate.OutcomeOfWait(outcome), t.s.host.now-m.queued)
	case m.asked != 0:
		t.cfg.Metrics.AcquireAnswered(e.spans.Context(), outcome, t.s.host.now-m.asked)
	}
}

// ended records how a hold ended. If the application never saw a grant, it records the acquire's
// outcome instead.
func (t meter) ended(e *entry, event endEvent, outcome string) {
	if e == nil || !e.acquire {
		return
	}
	if !e.reported() {
		if why, ok := unansweredAs[outcome]; ok {
			t.answered(e, why)
		}
		t.finished(e, outcome)
		return
	}
	m := &e.measured
	if m.ended {
		return
	}
	m.ended = true
	end := t.s.endingOf(e, event)
	t.s.explainEnd(e, end)
	t.s.recordEnd(e, end)
	t.cfg.Metrics.Released(end.how)
	if m.granted != 0 {
		t.cfg.Metrics.HeldFor(end.how, t.s.host.now-m.granted)
	}
}

// lostWhileDown counts the holds that an application's first list omits, if its deadline has passed. The
// leader does not count them, because the session was resumed before it expired there. Like the leader's
// count, this one includes a grant that the application never saw, and a release that it could not send.
func (t meter) lostWhileDown(named []*api.Belief) {
	if t.s.resync.listed || t.s.host.now < t.s.lease.earlierDeadline {
		return
	}
	lost := t.s.holdsAtResume
	for _, b := range named {
		if b.Token != 0 { // it is counted when it ends
			lost--
		}
	}
	if lost <= 0 {
		return
	}
	for range lost {
		t.cfg.Metrics.Released(measure.Lost)
	}
	t.s.logLost(lost)
	t.s.explainLostWhileDown(lost)
}

// hungUp records that the application closed its stream. SDKs send their first acquire only after
// the open is answered, so an open that is abandoned for lack of a leader counts as a failed
// acquire.
func (t meter) hungUp() {
	if s := t.s; s.attachment.request.GetOpen() != nil && len(s.entries) == 0 && s.host.reach != api.Reason_REASON_OK {
		t.cfg.Metrics.Acquired(measure.Failed)
	}
}

// unansweredAs gives the reason label in metrics for a request that ended without an answer.
var unansweredAs = map[string]api.Reason{
	measure.Cancelled: api.Reason_REASON_CANCELLED,
	measure.Ended:     api.Reason_REASON_SESSION_ENDED,
}

// reportedEnd is like ended, for an end that the cluster reported.
func (t meter) reportedEnd(e *entry, why api.Reason) {
	t.answered(e, why)
	if e.acquire && !e.reported() && !e.measured.out {
		t.s.host.recordRefusal(e.spans.Context(), t.s.opener.peer, e.lock, why, "")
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
	t.ended(e, event, translate.Outcome(why))
}

// measureDropped records the end of all holds and waits of a dropped session. It records nothing if
// the session has only moved to another agent.
func (s *session) measureDropped(why api.Reason) {
	if why == api.Reason_REASON_SUPERSEDED {
		return
	}
	for _, e := range s.entries {
		s.meter.ended(e, onSessionEnd, measure.Ended)
	}
}

// holds reports whether s has any hold that heartbeats renew. Revoked holds do not count, because
// their deadline is frozen.
func (s *session) holds() bool {
	for _, e := range s.entries {
		if e.inUse() && !e.revoked {
			return true
		}
	}
	return false
}
