package traceviewer

import (
	"fmt"
	"slices"
	"testing"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/raftlock/raftlock/internal/spans"
)

// annWaited is a wait from second 10 to second 30, which began behind cho's token 7.
func annWaited(token, position, holderMode string) *otlp.TracesData {
	return waited("ann", "n2", 10, 30, token, "position", position, "holder.token", "7", "holder.owner", "cho", "holder.mode", holderMode)
}

func TestTheLongestHolderIsBlamed(t *testing.T) {
	ben := func(granted uint64, mode string) *otlp.TracesData {
		return waited("ben", "n3", 9, granted, "8", "mode", mode)
	}
	ofTenant := annWaited("9", "2", "exclusive")
	ofTenant.ResourceSpans[0].ScopeSpans[0].Spans[0].Attributes = attributes("lock", "without the prefix")
	restarted := annWaited("", "1", "exclusive")
	scope := restarted.ResourceSpans[0].ScopeSpans[0]
	scope.Spans[1].EndTimeUnixNano = 11e9
	scope.Spans = append(scope.Spans, &otlp.Span{TraceId: []byte("ann"), SpanId: []byte("sdk"), ParentSpanId: []byte("r"), Name: "wait", StartTimeUnixNano: 10e9, EndTimeUnixNano: 30e9})
	const second = "ben on n3 (token 8, trace 62656e), the longest of 2 holders"
	for _, c := range []struct {
		name       string
		own, other *otlp.TracesData
		want       string
	}{
		{"one holder", annWaited("9", "1", "exclusive"), nil, "cho (token 7)"},
		{"the first", annWaited("9", "2", "exclusive"), ben(29, "exclusive"), "cho (token 7), the longest of 2 holders"},
		{"the second, until a timeout", annWaited("", "2", "exclusive"), ben(11, "exclusive"), second},
		{"a tenant", ofTenant, ben(11, "exclusive"), second},
		{"a grant after the timeout", annWaited("", "1", "exclusive"), ben(31, "exclusive"), "cho (token 7)"},
		{"an untraced waiter", annWaited("9", "2", "exclusive"), nil, "cho (token 7) or an earlier waiter"},
		{"two of three are untraced", annWaited("11", "4", "exclusive"), ben(11, "exclusive"), "ben on n3 (token 8, trace 62656e) or 2 earlier waiters"},
		{"readers", annWaited("9", "1", "shared"), nil, "readers (token 7)"},
		{"readers after a writer", annWaited("9", "2", "exclusive"), ben(11, "shared"), "readers (token 8), the longest of 2 holders"},
		{"permits", annWaited("9", "2", "permit"), ben(11, "permit"), "holders of permits"},
		{"an agent that restarted early", restarted, nil, ""},
	} {
		r := &receiver{}
		r.add(c.own, time.Now())
		r.add(c.other, time.Now())
		if got := r.behind(spans.Trees(c.own.ResourceSpans)[0]); got != c.want {
			t.Errorf("%s: behind %q, want %q", c.name, got, c.want)
		}
	}
}

// All workers of a host have one owner.
func TestHoldersAreNamedByProcessAndTrace(t *testing.T) {
	own := waited("ann", "n2", 10, 30, "9", "position", "2", "holder.token", "7", "holder.owner", "uid:0@n1", "holder.agent", "n1", "holder.pid", "41")
	own.ResourceSpans[0].ScopeSpans[0].Spans[1].Links = []*otlp.Span_Link{{TraceId: []byte{0xab}, Attributes: attributes("link", "holder")}}
	next := waited("\xcd", "n1", 9, 20, "8")
	next.ResourceSpans[0].ScopeSpans[0].Spans[0].Attributes = attributes("lock", "deploy", "pid", "42")
	r := &receiver{}
	r.add(own, time.Now())
	r.add(next, time.Now())
	var got []string
	for _, p := range r.blockersOf(spans.Trees(own.ResourceSpans)[0]).holders {
		short, full := r.namesOf(p.grant)
		got = append(got, short, full)
	}
	want := []string{"n1, pid 41", "uid:0@n1 (token 7, pid 41, trace ab)", "n1, pid 42", "a client on n1 (token 8, pid 42, trace cd)"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnAcquireIsShownOnceOtherHoldersHadTimeToReport(t *testing.T) {
	for token, wantAtOnce := range map[string]int{"8": 1, "9": 0, "": 0} {
		r, ended := &receiver{}, time.Unix(30, 0)
		r.add(annWaited(token, "1", "exclusive"), ended.Add(time.Second))
		atOnce, later := len(r.next(ended.Add(time.Second))), len(r.next(ended.Add(spansTimeout)))
		if atOnce != wantAtOnce || atOnce+later != 1 {
			t.Errorf("token %q: shown %d times at once, and %d times later", token, atOnce, later)
		}
	}
}

// queueOf returns a receiver that has seen n waiters, and the last one's acquire. Each held the lock for
// a second, except the one with token 50.
func queueOf(n uint64) (*receiver, *spans.Span) {
	r := &receiver{}
	var last *otlp.TracesData
	for token, at := uint64(2), uint64(1); token < n+2; token, at = token+1, at+1 {
		last = waited(fmt.Sprint("w", token), "n1", 0, at, fmt.Sprint(token), "holder.token", "1")
		r.add(last, time.Now())
		if token == 50 {
			at += 99
		}
	}
	return r, spans.Trees(last.ResourceSpans)[0]
}

func TestShortHoldersOfALongQueueAreSummedUp(t *testing.T) {
	r, last := queueOf(500)
	r.putOnPage(last)
	got := r.drawings()[0]
	const s = time.Second
	want := []holding{{0, "49 holders", 0, 49 * s}, {50, "w50", 49 * s, 149 * s}, {0, "450 holders", 149 * s, 599 * s}}
	if !slices.Equal(got.Holders, want) || got.Behind != "w50 on n1 (token 50, trace 773530), the longest of 500 holders" {
		t.Errorf("behind %s: %v", got.Behind, got.Holders)
	}
}

func TestALongerQueueCostsAWaiterNoMoreAllocations(t *testing.T) {
	allocations := func(waiters uint64) float64 {
		r, last := queueOf(waiters)
		return testing.AllocsPerRun(10, func() { r.behind(last) })
	}
	if short, long := allocations(200), allocations(2000); long > 2*short {
		t.Errorf("%v allocations behind 200 waiters, but %v behind 2000", short, long)
	}
}

func TestOldGrantsAreForgotten(t *testing.T) {
	r, _ := queueOf(grantsKept + 5)
	if kept := r.grantsOf["deploy"]; len(kept) != grantsKept || kept[0].token != 7 {
		t.Errorf("%d grants are kept, from token %d", len(kept), kept[0].token)
	}
}
