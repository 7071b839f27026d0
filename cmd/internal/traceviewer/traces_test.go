package traceviewer

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

func newServer(t *testing.T) *Server {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return New(l, 0)
}

func attributes(pairs ...string) (all []*common.KeyValue) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, &common.KeyValue{Key: "raftlock." + pairs[i], Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: pairs[i+1]}}})
	}
	return all
}

// acquired is the span of an acquire that took some time.
func acquired(id string, took time.Duration) *otlp.TracesData {
	return &otlp.TracesData{ResourceSpans: []*otlp.ResourceSpans{{ScopeSpans: []*otlp.ScopeSpans{{Spans: []*otlp.Span{{
		TraceId: []byte(id), SpanId: []byte(id), Name: "serve", EndTimeUnixNano: uint64(took),
		Attributes: attributes("request", "acquire", "lock", id, "outcome", "held"),
	}}}}}}}
}

func packed(t *testing.T, data *otlp.TracesData) []byte {
	t.Helper()
	text, err := proto.Marshal(data)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestReceive(t *testing.T) {
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	if _, err := z.Write(packed(t, acquired("a", time.Second))); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	const protobuf = "application/x-protobuf"
	for _, c := range []struct {
		name, method, path, kind, packing string
		body                              io.Reader
		want                              int
	}{
		{"packed spans", "POST", "/v1/traces", protobuf, "gzip", &zipped, 200},
		{"JSON", "POST", "/v1/traces", "application/json", "", strings.NewReader("{}"), 415},
		{"a browser without the link", "GET", "/", "", "", nil, 404},
		{"not gzip", "POST", "/v1/traces", protobuf, "gzip", strings.NewReader("x"), 400},
		{"not protobuf", "POST", "/v1/traces", protobuf, "", strings.NewReader("x"), 400},
		{"too much", "POST", "/v1/traces", protobuf, "", bytes.NewReader(make([]byte, requestMax+1)), 400},
	} {
		tr := newServer(t)
		r := httptest.NewRequest(c.method, c.path, c.body)
		r.Header.Set("Content-Type", c.kind)
		r.Header.Set("Content-Encoding", c.packing)
		w := httptest.NewRecorder()
		tr.ServeHTTP(w, r)
		if w.Code != c.want || (c.want == 200) != (len(tr.slow) == 1) {
			t.Errorf("%s: status %d, %d slow acquires", c.name, w.Code, len(tr.slow))
		}
	}
}

// An acquire is shown when the leader's spans are there, or after a while without them.
func TestWaitForTheLeader(t *testing.T) {
	now := time.Now()
	part := func(id, span, parent, name string) *otlp.TracesData {
		data := acquired(id, time.Second)
		s := data.ResourceSpans[0].ScopeSpans[0].Spans[0]
		s.SpanId, s.ParentSpanId, s.Name, s.Attributes = []byte(span), []byte(parent), name, nil
		return data
	}
	tr := &receiver{}
	for _, id := range []string{"a", "b"} {
		tr.add(part(id, "f", id, "forward"), now)
		tr.add(acquired(id, time.Second), now)
	}
	if got := tr.next(now); len(got) > 0 {
		t.Errorf("too early: %s", got[0].Lock())
	}
	tr.add(part("a", "c", "f", "commit"), now)
	if got := tr.next(now); len(got) != 1 || got[0].Lock() != "a" {
		t.Errorf("got %d acquires", len(got))
	}
	if got := tr.next(now.Add(spansTimeout)); len(got) != 1 || got[0].Lock() != "b" || len(tr.slow) != 0 {
		t.Errorf("got %d acquires later", len(got))
	}
	for i := range tracesKept {
		tr.add(part(string(rune(i+1000)), "x", "", "x"), now)
	}
	if len(tr.all) != tracesKept || tr.all["a"] != nil {
		t.Errorf("%d traces are remembered", len(tr.all))
	}
}

// An SDK's call and its requests are one acquire, in whichever order their spans arrive.
func TestCallIsOneAcquire(t *testing.T) {
	part := func(id, parent, name, outcome string) *otlp.TracesData {
		data := acquired("a", time.Second)
		s := data.ResourceSpans[0].ScopeSpans[0].Spans[0]
		s.SpanId, s.ParentSpanId, s.Name = []byte(id), []byte(parent), name
		s.Attributes = attributes("request", "acquire", "outcome", outcome)
		return data
	}
	parts := map[rune]*otlp.TracesData{
		'c': part("c", "app", "raftlock.acquire", "held"), '1': part("1", "c", "serve", "gone"), '2': part("2", "c", "serve", "held"),
	}
	// At a dot, spansTimeout passes.
	for arrivals, want := range map[string]string{"12c": "c", "c12": "c", "1c2.": "c", "2.": "2", "c.": "c", "1.2c": "1c", "c.2": "cc"} {
		r, now, printed := &receiver{}, time.Now(), ""
		for _, id := range arrivals {
			if id == '.' {
				now = now.Add(spansTimeout)
			}
			r.add(parts[id], now)
			for _, s := range r.next(now) {
				printed += string(s.GetSpanId())
			}
		}
		if printed != want || len(r.ready) != 1 {
			t.Errorf("%s: printed %q, want %q; the page has %d acquires", arrivals, printed, want, len(r.ready))
		}
	}
}

// A program can put all that it does into one trace.
func TestTraceWithoutEnd(t *testing.T) {
	r := &receiver{}
	for i := range spansKept + 10 {
		data := acquired("a", time.Second)
		data.ResourceSpans[0].ScopeSpans[0].Spans[0].SpanId = fmt.Append(nil, i)
		r.add(data, time.Now())
	}
	if kept := len(r.all["a"]); kept != spansKept {
		t.Errorf("%d spans are remembered", kept)
	}
	if got := r.next(time.Now()); len(got) != spansKept || len(r.ready) != acquiresDrawn {
		t.Errorf("%d acquires are shown, %d on the page", len(got), len(r.ready))
	}
}

// waited is the trace of an owner who waited for the lock "deploy". Times are in seconds.
func waited(owner, agent string, from, to uint64, token string, holder ...string) *otlp.TracesData {
	span := func(id, parent, name string, pairs ...string) *otlp.Span {
		return &otlp.Span{TraceId: []byte(owner), SpanId: []byte(id), ParentSpanId: []byte(parent), Name: name,
			StartTimeUnixNano: from * uint64(time.Second), EndTimeUnixNano: to * uint64(time.Second), Attributes: attributes(pairs...)}
	}
	wait := span("w", "r", "wait", append(holder, "lock", "deploy", "outcome", "held")...)
	wait.Events = []*otlp.Span_Event{{Name: "granted", TimeUnixNano: to * uint64(time.Second), Attributes: attributes("token", token)}}
	return &otlp.TracesData{ResourceSpans: []*otlp.ResourceSpans{{
		Resource:   &resource.Resource{Attributes: []*common.KeyValue{{Key: "service.instance.id", Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: agent}}}}},
		ScopeSpans: []*otlp.ScopeSpans{{Spans: []*otlp.Span{span("r", "", "POST /locks/acquire", "lock", "deploy", "owner", owner), wait}}},
	}}}
}

// The page shows everybody who had the lock during a wait, not only the first.
func TestPage(t *testing.T) {
	s := newServer(t)
	holder := []string{"holder.token", "7", "holder.owner", "uid:0@n1", "holder.agent", "n1"}
	s.add(waited("ann", "n2", 10, 30, "9", holder...), time.Now())
	s.add(waited("ben", "n3", 9, 15, "8", holder...), time.Now())
	s.add(waited("ben", "n3", 9, 15, "8", holder...), time.Now()) // sent again
	s.next(time.Now())
	get := func(path string) string {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if w.Code != 200 {
			t.Errorf("%s: status %d", path, w.Code)
		}
		return w.Body.String()
	}
	if !strings.Contains(get("/"+s.secret+"/"), "traces.js") {
		t.Error("no page")
	}
	var all []drawing
	if err := json.Unmarshal([]byte(get("/"+s.secret+"/acquires")), &all); err != nil {
		t.Fatal(err)
	}
	if len(all) != 2 || all[0].Lock != "deploy" || all[0].Behind != "ben on n3 (token 8, trace 62656e), the longest of 2 holders" || all[0].Waited != 20*time.Second || len(all[0].Steps) != 2 {
		t.Fatalf("%+v", all)
	}
	want := []holding{{7, "n1", 0, 5 * time.Second}, {8, "ben", 5 * time.Second, 20 * time.Second}}
	if got := all[0].Holders; !slices.Equal(got, want) {
		t.Errorf("the holders are %v, want %v", got, want)
	}
	s.grants[0].at, s.grants[1].at = time.Hour, time.Hour // by the clock of another host
	want = []holding{{7, "n1", 0, 20 * time.Second}, {8, "ben", 20 * time.Second, 20 * time.Second}}
	if got := s.drawings()[0].Holders; !slices.Equal(got, want) {
		t.Errorf("with wrong clocks the holders are %v, want %v", got, want)
	}
}

func TestTheLinkWorksWithoutItsLastSlash(t *testing.T) {
	s := newServer(t)
	for path, want := range map[string]string{"/" + s.secret: "/" + s.secret + "/", "/wrong": "", "/": ""} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("%s leads to %q, want %q", path, got, want)
		}
	}
}
