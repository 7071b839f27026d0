package traceviewer

// This file finds out what a holder was doing, from the spans that it has sent. The receiver's mutex guards them.

import (
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/raftlock/raftlock/internal/spans"
)

// ancestorsMax ends the search for a root span, because spans may name each other as their parents.
const ancestorsMax = 100

// span returns a received span, without its parent and children. It returns nil if there is none.
func (r *receiver) span(trace, id string) *spans.Span {
	for i, received := range r.all[trace] {
		if string(received.ScopeSpans[0].Spans[0].GetSpanId()) == id {
			return spans.Trees(r.all[trace][i : i+1])[0]
		}
	}
	return nil
}

// rootOf returns the highest span above a holder's acquire that is still in the holder's process, or nil. The
// root of the whole trace may be that of a service that called the holder.
//
// isFinal is false if a higher one may still arrive. A root span usually ends after the release, and is sent later.
func (r *receiver) rootOf(g *grant) (root *spans.Span, isFinal bool) {
	id, isAboveAcquire := g.span, false
	for range ancestorsMax {
		if id == "" {
			break
		}
		s := r.span(g.trace, id)
		switch {
		case s == nil:
			return root, false
		case root != nil && s.Process != root.Process:
			return root, true
		case s.IsAcquire():
			isAboveAcquire = true
		case isAboveAcquire && s.GetFlags()&uint32(otlp.SpanFlags_SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK) != 0:
			return s, true
		case isAboveAcquire:
			root = s
		}
		id = string(s.GetParentSpanId())
	}
	return root, true
}

// mayLackRoot reports whether the root span of the holder that s waited longest for may still arrive.
func (r *receiver) mayLackRoot(s *spans.Span) bool {
	b := r.blockersOf(s)
	if len(b.holders) == 0 || b.longest().isJoint() {
		return false
	}
	_, isFinal := r.rootOf(b.longest().grant)
	return !isFinal
}
