package consensus

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

// entryTimes records when one of this node's own log entries was stored and applied.
type entryTimes struct {
	begun   time.Time
	written chan struct{} // closed when the entry is on this node's disk

	mu                             sync.Mutex // guards the rest: raft may still write after a timeout
	storing, stored, applying, end time.Time
}

func newEntryTimes() *entryTimes {
	return &entryTimes{begun: time.Now(), written: make(chan struct{})}
}

// replication returns how long it took until the entry could be applied.
func (s *entryTimes) replication() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.applying.Sub(s.begun), 0)
}

// timedEntries has the entries in flight. The times are taken on raft's goroutines, which recognize an
// entry by the address of its first byte: raft does not copy the data.
type timedEntries struct {
	mu  sync.Mutex // guards all
	all map[*byte]*entryTimes
}

// watch records the times of an entry until stop is called.
func (t *timedEntries) watch(entry []byte, times *entryTimes) (stop func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all[&entry[0]] = times
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.all, &entry[0])
	}
}

// of returns the times of an entry, or nil if it is not in flight.
func (t *timedEntries) of(l *raft.Log) *entryTimes {
	if len(l.Data) == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[&l.Data[0]]
}

// isTraced reports whether a trace of the proposal is recorded.
func (p *Proposal) isTraced() bool { return p.Span != nil && p.Span.IsRecording() }

// trace makes the spans of a round that has ended, with or without success.
func (s *entryTimes) trace(batch []queued, term, index uint64) {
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
func (s *entryTimes) makeSpans(q queued, term, index uint64, commands int) {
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

// applies records when the state machine begins to apply an entry. Call the returned function
// afterwards, to record the end.
func (t *timedEntries) applies(l *raft.Log) (applied func()) {
	s := t.of(l)
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applying = time.Now()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.end = time.Now()
	}
}

// stored records when this node began to write entries to its disk, and when it had finished.
func (t *timedEntries) stored(logs []*raft.Log, begin, end time.Time) {
	for _, l := range logs {
		if s := t.of(l); s != nil && !isClosed(s.written) {
			s.mu.Lock()
			s.storing, s.stored = begin, end
			s.mu.Unlock()
			close(s.written)
		}
	}
}
