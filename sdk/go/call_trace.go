package raftlock

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// spanMin is the shortest period that gets a span, so that a fast acquire has none of them.
const spanMin = 10 * time.Millisecond

// callTrace makes the spans of one lock call: one for each lock, however often it is requested, with
// children for the delays that the agent cannot trace. Only the caller's goroutine uses it, and never
// under a mutex, so no renewal waits for the tracer. It is nil if the call belongs to no trace.
type callTrace struct {
	ctx    context.Context
	tracer trace.Tracer
	try    bool
	began  time.Time
	locks  map[string]*lockSpan

	session     *Session  // the one that the call uses, or nil
	sessionFrom time.Time // since when
	obstacles   []period  // of earlier sessions
	leftQueue   time.Time // when the call last left the queue of any lock
}

// lockSpan is the span raftlock.acquire of one lock.
type lockSpan struct {
	span    trace.Span
	began   time.Time
	decided time.Time // when its last request ended; before that, the same as began
	token   uint64    // of its last grant
	delays  []period
}

// requestTimes says when one acquire of a recorded call took its steps. The session's mutex guards it.
type requestTimes struct {
	of      *lockSpan
	backlog period    // zero if the request was never there
	queued  time.Time // zero if it never joined the lock's queue
	stream  uint64    // the stream whose agent traces that wait, or 0
}

// startCallTrace starts the span of a call's first lock.
func startCallTrace(ctx context.Context, tracer trace.Tracer, name string, try bool) *callTrace {
	_, span := tracer.Start(ctx, spanAcquire, trace.WithSpanKind(trace.SpanKindClient))
	if !span.IsRecording() && !span.SpanContext().IsValid() {
		span.End()
		return nil
	}
	now := time.Now()
	t := &callTrace{ctx: ctx, tracer: tracer, try: try, began: now, sessionFrom: now, locks: map[string]*lockSpan{}}
	t.add(name, span, now)
	return t
}

// startLockAllTrace is startCallTrace for LockAll.
func startLockAllTrace(ctx context.Context, tracer trace.Tracer, names []string) *callTrace {
	if len(names) == 0 {
		return nil
	}
	return startCallTrace(ctx, tracer, slices.Min(names), false)
}

func (t *callTrace) add(name string, span trace.Span, began time.Time) {
	if span.IsRecording() {
		span.SetAttributes(attrLock.String(strings.Clone(name)), attrTry.Bool(t.try))
	}
	t.locks[name] = &lockSpan{span: span, began: began, decided: began}
}

// spanOf returns the span of a lock. If there is none yet, it starts one at the given time.
func (t *callTrace) spanOf(name string, start time.Time) *lockSpan {
	if t.locks[name] == nil {
		_, span := t.tracer.Start(t.ctx, spanAcquire, trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(start))
		t.add(name, span, start)
	}
	return t.locks[name]
}

// useSession notes that the call depends on s from now on.
func (t *callTrace) useSession(s *Session) {
	if t != nil && t.session != s {
		t.collectObstacles(time.Now())
		t.session = s
	}
}

func (t *callTrace) collectObstacles(now time.Time) {
	if t.session == nil {
		return
	}
	for _, p := range t.session.obstaclesBetween(t.sessionFrom, now) {
		t.obstacles = appendPeriod(t.obstacles, p)
	}
	t.sessionFrom = now
}

// requesting notes that the lock which the caller has named is about to be requested in s, with a. It returns
// the trace context for the request and, if its span is recorded, the times for the session to fill in.
func (t *callTrace) requesting(s *Session, name string, a *raftlockv1.Acquire) (*raftlockv1.Trace, *requestTimes) {
	if t == nil {
		return nil, nil
	}
	now := time.Now()
	x := t.spanOf(name, now)
	if !x.span.IsRecording() {
		return traceContext(x.span), nil
	}
	t.useSession(s)
	t.noteWaitForOthers(x, now)
	x.span.SetAttributes(attrSession.String(hex.EncodeToString(s.id)), attrLock.String(a.Lock)) // an option may have changed the name
	return traceContext(x.span), &requestTimes{of: x}
}

// noteWaitForOthers explains the time since a lock's last request, if LockAll has waited for other locks.
func (t *callTrace) noteWaitForOthers(x *lockSpan, now time.Time) {
	x.delayed(period{cause: spanWait, from: x.decided, to: t.leftQueue})
	x.decided = now
}

func (x *lockSpan) delayed(p period) {
	if p.to.Sub(p.from) >= spanMin {
		x.delays = appendPeriod(x.delays, p)
	}
}

// decided notes that the request of l was granted, or has failed with err.
func (t *callTrace) decided(l *Lock, err error) {
	if t == nil || l.times == nil {
		return
	}
	s, x, now := l.session, l.times.of, time.Now()
	lost := err != nil && t.ctx.Err() == nil
	s.mu.Lock()
	defer s.mu.Unlock()
	x.decided, x.token = now, l.token
	x.delayed(l.times.backlog)
	if l.times.queued.IsZero() {
		return
	}
	t.leftQueue = now
	// A killed agent loses its open spans, and a restarted one makes none for a wait that kept its place.
	// The span of a lost wait can end long before this process learns of the loss.
	if lost || l.times.stream != s.stream || s.phase != phaseReady {
		x.delayed(period{cause: spanWait, from: l.times.queued, to: now})
	}
}

// end ends the call's spans with its result. Each of names gets a span, even if it was never requested.
func (t *callTrace) end(err error, names ...string) {
	if t == nil {
		return
	}
	now := time.Now()
	t.collectObstacles(now)
	for _, name := range names {
		t.spanOf(name, t.began)
	}
	for _, x := range t.locks {
		switch {
		case !x.span.IsRecording():
			x.span.End()
			continue
		case err != nil:
			t.noteWaitForOthers(x, now)
			recordFailure(x.span, err)
		default:
			x.span.SetAttributes(attrOutcome.String("held"), attrToken.Int64(int64(x.token)))
		}
		for _, p := range t.obstacles {
			x.delayed(p.within(x.began, x.decided))
		}
		for _, p := range x.delays {
			_, child := t.tracer.Start(trace.ContextWithSpan(t.ctx, x.span), p.cause, trace.WithTimestamp(p.from))
			child.End(trace.WithTimestamp(p.to))
		}
		x.span.End(trace.WithTimestamp(x.decided))
	}
}

func (r *requestTimes) enterBacklog() {
	if r != nil {
		r.backlog = period{cause: spanBacklog, from: time.Now()}
	}
}

func (r *requestTimes) leaveBacklog() {
	if r != nil {
		r.backlog.to = time.Now()
	}
}

func (r *requestTimes) enterQueue(s *Session) {
	if r == nil {
		return
	}
	r.queued = time.Now()
	if s.phase == phaseReady { // otherwise the request was sent on an earlier stream
		r.stream = s.stream
	}
}
