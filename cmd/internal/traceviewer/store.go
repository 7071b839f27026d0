package traceviewer

import (
	"slices"
	"strings"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/raftlock/raftlock/internal/spans"
)

// store has the newest spans that fit into storeMax. A key is a trace's id, followed by a span's.
type store struct {
	size  int
	order []*stored // the oldest first
	byKey map[string]*stored
	below map[string][]*stored // by the parent's key, the oldest first
}

type stored struct {
	key, parent string
	encoded     []byte // ResourceSpans with this span alone
	isCall      bool
	// due is set for a slow acquire that is not shown yet. From then on, it is shown even if spans are missing.
	due time.Time
}

// size includes an estimate for x itself, and for its entries in the store.
func (x *stored) size() int { return 300 + len(x.key) + len(x.parent) + len(x.encoded) }

func (s *store) add(x *stored) {
	if s.byKey == nil {
		s.byKey, s.below = map[string]*stored{}, map[string][]*stored{}
	}
	s.order, s.byKey[x.key], s.below[x.parent] = append(s.order, x), x, append(s.below[x.parent], x)
	for s.size += x.size(); s.size > storeMax; {
		old := s.order[0]
		s.size -= old.size()
		s.order[0], s.below[old.parent][0] = nil, nil
		s.order, s.below[old.parent] = s.order[1:], s.below[old.parent][1:]
		delete(s.byKey, old.key)
		if len(s.below[old.parent]) == 0 {
			delete(s.below, old.parent)
		}
	}
}

// reduced returns the parts of a span that the viewer reads.
func reduced(s *otlp.Span) *otlp.Span {
	out := &otlp.Span{
		TraceId: s.TraceId, SpanId: s.SpanId, ParentSpanId: s.ParentSpanId, Name: cut(s.Name), Flags: s.Flags,
		StartTimeUnixNano: s.StartTimeUnixNano, EndTimeUnixNano: s.EndTimeUnixNano, Attributes: withPrefix(s.Attributes, "raftlock."),
	}
	if i := slices.IndexFunc(s.Links, spans.IsHolderLink); i >= 0 {
		l := s.Links[i]
		if areIDs(l.TraceId, l.SpanId) {
			out.Links = []*otlp.Span_Link{{TraceId: l.TraceId, SpanId: l.SpanId, Attributes: withPrefix(l.Attributes, "raftlock.link")}}
		}
	}
	return out
}

// areIDs reports whether none is longer than a trace's id.
func areIDs(ids ...[]byte) bool {
	return !slices.ContainsFunc(ids, func(id []byte) bool { return len(id) > 16 })
}

// withPrefix returns the attributes whose keys begin with one of the prefixes, as texts.
func withPrefix(attributes []*common.KeyValue, prefixes ...string) (out []*common.KeyValue) {
	for i, a := range attributes {
		if len(out) < attributesMax && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(a.Key, p) }) {
			text := &common.AnyValue_StringValue{StringValue: cut(spans.Attribute(attributes[i:], a.Key))}
			out = append(out, &common.KeyValue{Key: cut(a.Key), Value: &common.AnyValue{Value: text}})
		}
	}
	return out
}

func cut(text string) string { return strings.ToValidUTF8(text[:min(len(text), textMax)], "") }
