package traceviewer

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/internal/spans"
)

const (
	// tracesKept is how many traces are remembered, and spansKept is how many spans of each. The
	// second limit is needed because a program with a span around its main loop puts all its
	// acquires into one trace.
	tracesKept = 10_000
	spansKept  = 1000
	// requestMax limits the size of an OTLP request body, in bytes.
	requestMax = 16 << 20
	// spansTimeout is how long to wait for the spans of other processes. They send theirs every
	// five seconds, unless OTEL_BSP_SCHEDULE_DELAY is set.
	spansTimeout = 6 * time.Second
)

// receiver receives spans, and remembers them by their trace.
type receiver struct {
	slower time.Duration

	mu     sync.Mutex // guards the other fields
	all    map[string][]*otlp.ResourceSpans
	ids    []string // trace ids, the oldest first
	slow   []slowAcquire
	ready  []*spans.Span // the slow acquires that are ready to show, the oldest first
	grants []*grant      // grants to waiters, the oldest first

	grantsOf map[string][]*grant // the same by lock, sorted by token
	periods  []period            // the buffer of blockersOf
}

// slowAcquire is a slow acquire that is not shown yet, because spans from other processes may still
// arrive.
type slowAcquire struct {
	trace, span string
	until       time.Time // when to show the acquire even if spans are missing
}

// receive answers a request of an OTLP exporter.
func (r *receiver) receive(w http.ResponseWriter, request *http.Request) {
	if request.Header.Get("Content-Type") != "application/x-protobuf" {
		http.Error(w, "send protobuf: OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf", http.StatusUnsupportedMediaType)
		return
	}
	received, err := readSpans(request)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.add(received, time.Now())
	w.Header().Set("Content-Type", "application/x-protobuf") // the response is an empty protobuf message
}

func readSpans(r *http.Request) (*otlp.TracesData, error) {
	body := io.Reader(r.Body)
	if r.Header.Get("Content-Encoding") == "gzip" {
		unpacked, err := gzip.NewReader(r.Body)
		if err != nil {
			return nil, err
		}
		body = unpacked
	}
	text, err := io.ReadAll(io.LimitReader(body, requestMax+1))
	if err == nil && len(text) > requestMax {
		err = errors.New("the request is larger than 16 MiB; send fewer spans at once")
	}
	if err != nil {
		return nil, err
	}
	// An OTLP export request has the same wire format as TracesData.
	received := &otlp.TracesData{}
	return received, proto.Unmarshal(text, received)
}

// add remembers spans, and notes slow acquires.
func (r *receiver) add(received *otlp.TracesData, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all, r.grantsOf = map[string][]*otlp.ResourceSpans{}, map[string][]*grant{}
	}
	for _, from := range received.GetResourceSpans() {
		for _, scope := range from.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				id := string(s.GetTraceId())
				if slices.ContainsFunc(r.all[id], func(known *otlp.ResourceSpans) bool {
					return bytes.Equal(known.ScopeSpans[0].Spans[0].GetSpanId(), s.GetSpanId())
				}) {
					continue // an exporter may send a span twice
				}
				if r.all[id] == nil {
					r.ids = append(r.ids, id)
				}
				alone := []*otlp.ResourceSpans{{Resource: from.Resource, ScopeSpans: []*otlp.ScopeSpans{{Spans: []*otlp.Span{s}}}}}
				r.all[id] = append(r.all[id], alone...)
				r.all[id] = r.all[id][max(0, len(r.all[id])-spansKept):]
				one := spans.Trees(alone)[0]
				if one.IsAcquire() && one.Took() > r.slower {
					r.slow = append(r.slow, slowAcquire{id, string(s.GetSpanId()), now.Add(spansTimeout)})
				}
				r.noteGrant(one)
			}
		}
	}
	for ; len(r.ids) > tracesKept; r.ids = r.ids[1:] {
		delete(r.all, r.ids[0])
	}
}

// next returns the slow acquires whose spans have all arrived, or whose spansTimeout has expired.
// An SDK's call and its requests count as one acquire. If a slow part of it arrives after the timeout,
// next returns the call with all parts, and that replaces the earlier ones on the page.
func (r *receiver) next(now time.Time) []*spans.Span {
	r.mu.Lock()
	defer r.mu.Unlock()
	calls := r.slowCalls()
	incomplete := map[*spans.Span]bool{}
	for a, s := range calls {
		if now.Before(a.until) && (!s.IsWhole() || s.MayLackCall() || mayLackHolders(s, now) || r.mayLackRoot(s)) {
			incomplete[s] = true
		}
	}
	var found []*spans.Span
	isFound := map[*spans.Span]bool{}
	for _, a := range r.slow {
		if s := calls[a]; s != nil && !incomplete[s] && !isFound[s] {
			found, isFound[s] = append(found, s), true
			r.putOnPage(s)
		}
	}
	r.slow = slices.DeleteFunc(r.slow, func(a slowAcquire) bool { return !incomplete[calls[a]] })
	return found
}

// slowCalls returns the tree to show for each of r.slow whose span is still remembered.
func (r *receiver) slowCalls() map[slowAcquire]*spans.Span {
	calls := map[slowAcquire]*spans.Span{}
	trees := map[string][]*spans.Span{} // by the id of their trace
	for _, a := range r.slow {
		if trees[a.trace] == nil {
			trees[a.trace] = spans.Trees(r.all[a.trace])
		}
		for _, top := range trees[a.trace] {
			if s := top.WithID(a.span); s != nil {
				if s.Call().Took() > r.slower { // a request can outlast a call that gave up
					s = s.Call()
				}
				calls[a] = s
			}
		}
	}
	return calls
}

// putOnPage adds s to r.ready, in place of any parts of it.
func (r *receiver) putOnPage(s *spans.Span) {
	r.ready = slices.DeleteFunc(r.ready, func(old *spans.Span) bool {
		return bytes.Equal(old.GetTraceId(), s.GetTraceId()) && s.WithID(string(old.GetSpanId())) != nil
	})
	r.ready = append(r.ready, s)
	r.ready = r.ready[max(0, len(r.ready)-acquiresDrawn):]
}
