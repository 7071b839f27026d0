package session

// This file has the events: first those of a request, then those of a session, then those of the Host.
// Most acquires are received, sent, answered, perhaps queued, granted, reported, released and freed.

import (
	"context"
	"encoding/hex"
	"log/slog"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/explain"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// observer turns a session's events into metrics, spans, audit events and log lines. The protocol decides, and
// calls one method for each event, with the Host's mutex held. No method changes the protocol's state.
type observer struct {
	s *session
	h *Host

	open          *explain.Timeline            // nil unless the application waits for the session to open
	cancelling    map[uint64]*explain.Timeline // the waits whose cancel is not answered yet
	silentAt      time.Duration                // when a heartbeat last left the session out
	holdsAtResume int                          // how many holds the cluster had when it answered the latest resume
	lastLock      string                       // the newest hold
	lastToken     uint64
}

// observed is what the observer remembers of one request.
type observed struct {
	job       string // the metadata "command"; see holderOf
	audited   uint64 // the token that the audit log recorded for the grant
	measured  measured
	timeline  *explain.Timeline // nil unless it is an unfinished acquire
	spans     *uplink.Spans     // nil if not traced, or once the grant is reported
	releasing *uplink.Spans     // of the request that released the hold
}

// firstAnswer returns the leader's first answer that named a holder, for the text of an error. It may be nil.
func (x *observed) firstAnswer() *linkpb.Proposed { return x.timeline.FirstAnswer() }

// refused: this agent has refused an acquire before it became an entry.
func (o *observer) refused(lock string, t *api.Trace, no *refusal) {
	o.h.cfg.Metrics.Acquired(measure.Refused)
	o.h.recordRefusal(contextOf(t), o.s.opener.peer, lock, no.why, no.detail)
}

// received: the application has made a new request.
func (o *observer) received(e *entry, t *api.Trace) {
	e.measured.asked, e.spans = o.h.now, o.startSpans(e, t)
	o.beginTimeline(e)
}

// retried: the application has sent e again. If e predates this agent's restart, its records begin here.
func (o *observer) retried(e, retry *entry, t *api.Trace) {
	if e.spans != nil || e.reported() {
		return
	}
	e.spans = o.startSpans(retry, t)
	if e.cmd == nil {
		o.beginTimeline(e)
	}
}

// heldBack: an acquire waits in this agent, because the leader is busy.
func (o *observer) heldBack(e *entry) { o.enterUntilQueued(e, explain.Backlog) }

// sent: a request goes to the leader. The result is the trace context that goes with it, or nil.
func (o *observer) sent(e *entry) *linkpb.Trace {
	o.enterUntilQueued(e, explain.Commit)
	return e.spans.Sent(o.h.up.Link)
}

// answered: the leader has answered a request, whatever the outcome.
func (o *observer) answered(e *entry, f *linkpb.Proposed) { e.timeline.Answered(f) }

// notified: the leader has sent a notice about an acquire. The notice of a grant has the account of the wait.
func (o *observer) notified(seq uint64, a *linkpb.Account) {
	if e := o.s.entries[seq]; e != nil {
		e.timeline.Granted(a)
	} else if a != nil { // the grant has crossed a cancel
		o.cancelAnswered(seq, a)
	}
}

// queued: the cluster says that an acquire is in the lock's queue. It says so again at each reconcile.
func (o *observer) queued(e *entry) {
	e.spans.Waiting(e.lock, e.position, e.wantedMode())
	e.timeline.Queued(e.position, e.wantedMode(), o.h.now)
	if m := &e.measured; m.asked != 0 && m.queued == 0 {
		m.queued = o.h.now
		o.countAnswer(e, api.Reason_REASON_OK)
		o.h.cfg.Metrics.AcquireAnswered(e.spans.Context(), measure.Queued, m.queued-m.asked)
	}
}

// granted: the cluster says that an acquire has the lock. It says so again at each reconcile.
func (o *observer) granted(e *entry) {
	e.spans.Granted(e.token)
	e.timeline.Enter(explain.Renew, o.h.now)
}

// awaitsRenewal: a grant is not reported yet, because the holder deadline is too near.
func (o *observer) awaitsRenewal(e *entry) { e.spans.AddEvent(tracing.EventRenewing) }

// reported: the application is told of a grant.
func (o *observer) reported(e *entry) {
	e.measured.granted = o.h.now
	o.countAnswer(e, api.Reason_REASON_OK)
	o.finishAcquire(e, measure.Granted)
	o.recordTaken(e)
	o.logHold(e, e.spans, "granted")
	e.spans.End(tracing.OutcomeHeld, "", e.token)
	e.spans, o.lastLock, o.lastToken = nil, e.lock, e.token
}

// waitListed: the application's list has a request without a grant, from before this agent's restart.
func (o *observer) waitListed(e *entry) { o.beginTimeline(e) }

// holdListed: the application's list has a hold.
func (o *observer) holdListed(e *entry) {
	e.spans.End(tracing.OutcomeHeld, "", e.token)
	o.lastLock, o.lastToken = e.lock, e.token
}

// unseen: the cluster never got a listed request, so the application must send it again.
func (o *observer) unseen(e *entry) {
	e.spans.End(tracing.OutcomeUnknown, reasons.Name(api.Reason_REASON_UNSPECIFIED), 0)
}

// revoked: a hold was revoked. It lasts until its release or its deadline.
func (o *observer) revoked(e *entry) {
	o.log(slog.LevelInfo, "hold revoked", key.Lock, e.lock, key.Token, e.token)
}

// released: the application has released a hold with the request by.
func (o *observer) released(held, by *entry) {
	held.releasing = by.spans
	o.finish(held, onRelease, measure.Cancelled)
	o.logHold(held, by.spans, "released")
}

// givenUp: the client has released a hold as lost.
func (o *observer) givenUp(held *entry) { o.finish(held, onGiveUp, measure.Failed) }

// expired: the deadline of a hold has passed.
func (o *observer) expired(held *entry) { o.finish(held, onDeadline, measure.Failed) }

// freed: the cluster has applied the release of a hold.
func (o *observer) freed(held *entry, why api.Reason) {
	held.spans.End(tracing.OutcomeGone, reasons.Name(why), 0)
}

// cancelProposed: the cluster is asked to cancel an acquire. The timeline of a wait is kept for the answer.
func (o *observer) cancelProposed(seq uint64) {
	if e := o.s.entries[seq]; e != nil && e.timeline.Cancelling() {
		o.cancelling[seq] = e.timeline
	}
}

// cancelled: nobody wants the answer to a request any more.
func (o *observer) cancelled(e *entry) {
	o.finish(e, onRelease, measure.Cancelled)
	if e.cmd.GetSetTtl() == nil { // a TTL change goes on until it is answered
		e.spans.End(tracing.OutcomeCancelled, reasons.Name(api.Reason_REASON_CANCELLED), 0)
	}
}

// cancelAnswered: the leader has answered a cancel, with the account of the wait or nil.
func (o *observer) cancelAnswered(seq uint64, a *linkpb.Account) {
	o.cancelling[seq].Cancelled(a)
	delete(o.cancelling, seq)
}

// denied: the policy forbids a wait that has begun, or a change of a hold.
func (o *observer) denied(e *entry, p Peer, why api.Reason, detail string) {
	o.h.recordRefusal(e.spans.Context(), p, e.lock, why, detail)
}

// overQuota: an acquire is refused after a recount of its quota.
func (o *observer) overQuota(e *entry, p Peer, why api.Reason, detail string) {
	o.denied(e, p, why, detail)
	o.countAnswer(e, why)
	o.finishAcquire(e, measure.Refused)
	e.spans.End(tracing.OutcomeRefused, reasons.Name(why), 0)
}

// queueFull: a request is refused because the leader's queue is full.
func (o *observer) queueFull(e *entry) {
	o.finishFor(e, api.Reason_REASON_QUEUE_FULL)
	e.spans.End(tracing.OutcomeRefused, reasons.Name(api.Reason_REASON_QUEUE_FULL), 0)
}

// ended: the cluster, or the session's limit, has ended a request, a wait or a hold.
func (o *observer) ended(e *entry, why api.Reason) {
	e.endSpansFor(why)
	o.finishFor(e, why)
}

// opening: the application has asked to open the session, perhaps not for the first time.
func (o *observer) opening() {
	if o.open == nil {
		o.open = o.h.explain.Begin(nil, o.sentAt())
	}
}

// attached: the cluster has accepted c, which is an open or a resume.
func (o *observer) attached(c *command.Command, f *linkpb.Proposed) {
	o.holdsAtResume = int(f.Holds)
	o.endOpen(measure.Granted)
	message, peer := "session resumed", o.s.opener.peer
	if c.GetOpen() != nil {
		message = "session opened"
	}
	o.log(slog.LevelInfo, message, key.Attachment, o.s.attachment.number,
		"user", peer.Identity(), "pid", peer.Process().GetPid(), "command", peer.Command())
}

// hungUp: the application has closed its stream. SDKs send their first acquire only after the open is answered, so
// an open that is abandoned for lack of a leader counts as a failed acquire.
func (o *observer) hungUp() {
	if o.s.attachment.request.GetOpen() != nil && len(o.s.entries) == 0 && o.h.reach != api.Reason_REASON_OK {
		o.h.cfg.Metrics.Acquired(measure.Failed)
	}
	o.endOpen(measure.Cancelled)
}

// listReceived: the application has listed its holds and waits. If its deadline has passed, the holds that its first
// list omits were lost while this agent was down. The leader does not count them, because the session was resumed
// before it expired there. Like the leader's count, this one includes a grant that the application never saw, and a
// release that it could not send.
func (o *observer) listReceived(named []*api.Belief) {
	s := o.s
	if s.resync.listed || o.h.now < s.lease.earlierDeadline {
		return
	}
	lost := o.holdsAtResume
	for _, b := range named {
		if b.Token != 0 { // it is counted when it ends
			lost--
		}
	}
	if lost <= 0 {
		return
	}
	for range lost {
		o.h.cfg.Metrics.Released(measure.Lost)
	}
	o.notRenewed(lost)
	o.h.explain.Lost(o.subject(), s.whyNotRenewed(s.lease.earlierDeadline), o.h.now, "holds", lost)
}

// ttlSet: the cluster has applied a TTL change, which also renews the session.
func (o *observer) ttlSet() {
	if o.s.holds() {
		o.h.cfg.Metrics.Renewed(1)
	}
}

// silent: a heartbeat leaves the session out, because it has no responsive process.
func (o *observer) silent(now time.Duration) { o.silentAt = now }

// notRenewed: the session has lost so many holds at once.
func (o *observer) notRenewed(holds int) {
	o.log(slog.LevelWarn, "holds lost: not renewed in time", "holds", holds)
}

// sessionEnded: this agent forgets the session. Its holds and waits end too, unless it has moved to another agent.
func (o *observer) sessionEnded(why api.Reason) {
	if why != api.Reason_REASON_SUPERSEDED {
		for _, e := range o.s.entries {
			o.finish(e, onSessionEnd, measure.Ended)
		}
	}
	args := []any{key.Attachment, o.s.attachment.number, key.Reason, reasons.Name(why)}
	if o.lastToken != 0 {
		args = append(args, key.Lock, o.lastLock, key.Token, o.lastToken)
	}
	o.log(slog.LevelInfo, "session ended", args...)
	o.endAllSpans(tracing.OutcomeGone, reasons.Name(final(why)))
}

// agentStopped: this agent stops, and the session goes on.
func (o *observer) agentStopped() { o.endAllSpans(tracing.OutcomeUnknown, "") }

// observeReply counts a reply to an application, if it is a refusal. Each reply passes here.
func (h *Host) observeReply(rpc string, why api.Reason) {
	if why != api.Reason_REASON_OK {
		h.cfg.Metrics.Refused(rpc, reasons.Name(why))
	}
}

// observeAttachRefused records that an open, a resume or a join was refused. t may be nil.
func (h *Host) observeAttachRefused(p Peer, t *api.Trace, why api.Reason, detail string) {
	h.recordRefusal(contextOf(t), p, "", why, detail)
}

// observeBeat records the answer to a heartbeat, which has renewed so many sessions with holds.
func (h *Host) observeBeat(took time.Duration, renewed int) {
	h.cfg.Metrics.BeatAnswered(took)
	h.cfg.Metrics.Renewed(renewed)
}

// Refused records a request that the Stream rejected before the Host saw it. It does not lock the
// Host.
func (h *Host) Refused(p Peer, rpc string, why api.Reason, detail string) {
	h.observeReply(rpc, why)
	if rpc == measure.SessionAcquire {
		h.cfg.Metrics.Acquired(measure.Refused)
	}
	h.recordRefusal(context.Background(), p, "", why, detail)
}

// log writes one line about the session. The Host's mutex is held, so the logger must never block.
//
// Session starts, session ends and revocations are Info. Single grants are Debug. Lost holds are
// Warn, with one line for each session.
func (o *observer) log(level slog.Level, message string, args ...any) {
	o.h.cfg.Log.Log(context.Background(), level, message, append([]any{key.Session, o.s.name()}, args...)...)
}

// name returns the session's id as log lines and spans show it.
func (s *session) name() string { return hex.EncodeToString(s.id[:]) }

// logHold logs what happened to one hold, with the trace of the request that caused it.
func (o *observer) logHold(e *entry, x *uplink.Spans, message string) {
	if ctx := x.Context(); o.h.cfg.Log.Enabled(ctx, slog.LevelDebug) { // otherwise the arguments need not be built
		o.h.cfg.Log.Log(ctx, slog.LevelDebug, message, key.Session, o.s.name(), key.Lock, e.lock, key.Token, e.token)
	}
}
