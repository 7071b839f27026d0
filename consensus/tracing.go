package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/telemetry/tracing"
)

// roundTrace records when one log entry was stored and applied, for tracing. The times are taken on
// raft's goroutines, which recognize the entry by the address of its first byte: raft does not copy
// the data. A nil *roundTrace records nothing.
type roundTrace struct {
	begun time.Time

	mu                             sync.Mutex // guards the rest: raft may still write after a timeout
	entry                          *byte
	storing, stored, applying, end time.Time
}

// isTraced reports whether a trace of the proposal is recorded.
func (p *Proposal) isTraced() bool { return p.Span != nil && p.Span.IsRecording() }

// beginTrace begins to record the times of a round if at least one proposal of its batch
// is traced.
func (n *Node) beginTrace(batch []queued) *roundTrace {
	if !slices.ContainsFunc(batch, func(q queued) bool { return q.isTraced() }) {
		return nil
	}
	s := &roundTrace{begun: time.Now()}
	n.traced.Store(s)
	return s
}

// endTrace makes the spans of a round that has ended, with or without success.
func (n *Node) endTrace(s *roundTrace, batch []queued, term, index uint64) {
	if s == nil {
		return
	}
	n.traced.Store(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range batch {
		if q.isTraced() {
			s.makeSpans(q, term, index, len(batch))
		}
	}
}

// makeSpans makes the spans of one command. If a step has no end, the round failed in that step,
// and its span says "did not finish".
func (s *roundTrace) makeSpans(q queued, term, index uint64, commands int) {
	q.Span.SetAttributes(tracing.Term.Int64(int64(term)), tracing.Commands.Int(commands))
	if index != 0 {
		q.Span.SetAttributes(tracing.Index.Int64(int64(index)))
	}
	tracer := q.Span.TracerProvider().Tracer(tracing.Scope)
	ctx := trace.ContextWithSpan(context.Background(), q.Span)
	for _, step := range []struct {
		name       string
		begin, end time.Time
	}{
		{tracing.Queue, q.at, s.begun},
		{tracing.Append, s.storing, s.stored},
		{tracing.Replicate, s.stored, s.applying},
		{tracing.Apply, s.applying, s.end},
	} {
		if step.begin.IsZero() {
			return
		}
		_, span := tracer.Start(ctx, step.name, trace.WithTimestamp(step.begin))
		if step.end.IsZero() {
			span.SetStatus(codes.Error, "did not finish")
			span.End()
			return
		}
		span.End(trace.WithTimestamp(step.end))
	}
}

// watch remembers the address of the round's entry.
func (s *roundTrace) watch(entry []byte) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entry = &entry[0]
}

// isEntry reports whether l is the round's entry. The caller holds mu.
func (s *roundTrace) isEntry(l *raft.Log) bool { return len(l.Data) > 0 && &l.Data[0] == s.entry }

// applies records the start time of applying l, if l is the traced entry. Call the returned
// function afterwards, to record the end time.
func (s *roundTrace) applies(l *raft.Log) (applied func()) {
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isEntry(l) {
		return func() {}
	}
	s.applying = time.Now()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.end = time.Now()
	}
}

// storedEntries records when this node began to write the round's entry to its disk, and
// when it had finished.
func (n *Node) storedEntries(logs []*raft.Log, begin, end time.Time) {
	s := n.traced.Load()
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(logs, s.isEntry) {
		s.storing, s.stored = begin, end
	}
}
