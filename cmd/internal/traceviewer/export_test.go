package traceviewer

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	protobufType = "application/x-protobuf"
	jsonType     = "application/json; charset=utf-8"
)

const inJSON = `{"later": [1], "resourceSpans": [{"scopeSpans": [{"spans": [
	{"traceId": "5B8EFFF798038103D269B633813FC60C", "spanId": "eee19b7ec3c1b174", "parentSpanId": "", "name": "POST /locks/acquire", "kind": 2,
		"startTimeUnixNano": "1000000000", "endTimeUnixNano": 3000000000, "later": {"a": null}},
	{"traceId": "5b8efff798038103d269b633813fc60c", "spanId": "0000000000000001", "parentSpanId": "eee19b7ec3c1b174", "name": "wait",
		"startTimeUnixNano": "1000000000", "endTimeUnixNano": "3000000000",
		"attributes": [{"key": "raftlock.holder.token", "value": {"intValue": "7"}}, {"key": "raftlock.wait.holders", "value": {"intValue": 1}},
			{"key": "raftlock.holder.seconds", "value": {"doubleValue": 1.5}}],
		"links": [{"traceId": "000102030405060708090a0b0c0d0e0f", "spanId": "0001020304050607",
			"attributes": [{"key": "raftlock.link", "value": {"stringValue": "holder"}}]}]}
]}]}]}`

func post(s *Server, kind, packing string, body []byte) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("POST", "/v1/traces", bytes.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", kind)
	r.Header.Set("Content-Encoding", packing)
	s.ServeHTTP(w, r)
	return w
}

func zipped(body []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(body)
	_ = z.Close()
	return out.Bytes()
}

func TestExportOverHTTP(t *testing.T) {
	one := packed(t, acquired("a", time.Second))
	for _, c := range []struct {
		name, kind, packing string
		body                []byte
		status              int
		says                string
	}{
		{"protobuf", protobufType, "", one, 200, ""},
		{"packed protobuf", protobufType, "gzip", zipped(one), 200, ""},
		{"JSON", jsonType, "", []byte(inJSON), 200, "{}"},
		{"packed JSON", jsonType, "gzip", zipped([]byte(inJSON)), 200, "{}"},
		{"text", "text/plain", "", []byte(inJSON), 415, "application/json"},
		{"another compression", protobufType, "zstd", one, 400, "use gzip"},
		{"not gzip", protobufType, "gzip", []byte("x"), 400, ""},
		{"not protobuf", protobufType, "", []byte("x"), 400, ""},
		{"half of JSON", jsonType, "", []byte(inJSON[:500]), 400, ""},
		{"wrong JSON", jsonType, "", []byte(`{"a": [tru, "\x"]}`), 400, ""},
		{"half of a surrogate pair", jsonType, "", []byte(strings.Replace(inJSON, "null", `"\ud83d"`, 1)), 200, "{}"},
		{"JSON that is not UTF-8", jsonType, "", []byte("{\"a\": \"\xff\"}"), 400, "UTF-8"},
		{"too many after half of a number", jsonType, "", []byte(`{"a": 1e, "resourceSpans": [` + strings.Repeat("{},", itemsMax) + "{}]}"), 400, ""},
		{"an id in base64", jsonType, "", []byte(strings.Replace(inJSON, "0000000000000001", "AAAAAAAAAAE=", 1)), 400, "hexadecimal"},
		{"too many bytes", protobufType, "gzip", zipped(make([]byte, requestMax+1)), 400, "fewer spans"},
		{"too many resources", protobufType, "", bytes.Repeat([]byte{0x0a, 0}, itemsMax+1), 400, "fewer spans"},
		{"too many in JSON", jsonType, "", []byte(`{"resourceSpans": [` + strings.Repeat("{},", itemsMax) + "{}]}"), 400, "fewer spans"},
	} {
		s := newServer(t)
		if w := post(s, c.kind, c.packing, c.body); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) || (c.status == 200) != (len(s.pending()) == 1) {
			t.Errorf("%s: status %d, %q, %d slow acquires", c.name, w.Code, w.Body, len(s.pending()))
		}
	}
}

func TestJSONHasHexadecimalIDs(t *testing.T) {
	s := newServer(t)
	post(s, jsonType, "", []byte(inJSON))
	got := s.ready(time.Now().Add(spansTimeout))
	if len(got) != 1 || got[0].Trace != "5b8efff798038103d269b633813fc60c" || !strings.Contains(got[0].Summary(), "had it for 1.50s") ||
		got[0].Holder != "a client (token 7), trace 000102030405060708090a0b0c0d0e0f" {
		t.Errorf("%+v", got)
	}
}

// More requests than are read at once share a connection, and each is larger than what it buffers.
func TestExportOverGRPC(t *testing.T) {
	s := serving(t)
	conn, err := grpc.NewClient(s.listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	export := func(service, id, packing string, size int) error {
		data := acquired(id, time.Second)
		data.ResourceSpans[0].SchemaUrl = strings.Repeat("x", size)
		return conn.Invoke(t.Context(), "/opentelemetry.proto.collector."+service+"/Export", data, &emptypb.Empty{}, grpc.UseCompressor(packing))
	}
	var sending sync.WaitGroup
	for i := range 3 * streamsMax {
		sending.Go(func() {
			if err := export("trace.v1.TraceService", fmt.Sprint(i), []string{"", "", "gzip"}[i%3], 1<<20); err != nil {
				t.Error(err)
			}
		})
	}
	sending.Wait()
	for i := range 3 * streamsMax {
		s.mu.Lock()
		if s.find(fmt.Sprintf("%d%[1]d", i)) == nil {
			t.Errorf("span %d is missing", i)
		}
		s.mu.Unlock()
	}
	if err := export("trace.v1.TraceService", "large", "", requestMax); !strings.Contains(status.Convert(err).Message(), "MiB, or about") {
		t.Errorf("too large: %v", err)
	}
	if err := export("metrics.v1.MetricsService", "metrics", "", 0); status.Code(err) != codes.Unimplemented {
		t.Errorf("metrics: %v", err)
	}
}

func TestARequestWithoutATurnIsToldToTryAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(nil, 0)
		for range requestsMax {
			s.reading <- struct{}{}
		}
		if w := post(s, jsonType, "", []byte(inJSON)); w.Code != 503 {
			t.Errorf("status %d", w.Code)
		}
	})
}

func TestStalledSendersTakeNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(nil, 0)
		for range requestsMax {
			body, sender := io.Pipe()
			defer sender.CloseWithError(io.ErrUnexpectedEOF)
			r := httptest.NewRequest("POST", "/v1/traces", io.MultiReader(strings.NewReader(inJSON[:500]), body))
			r.Header.Set("Content-Type", jsonType)
			go s.ServeHTTP(httptest.NewRecorder(), r)
		}
		synctest.Wait()
		if w := post(s, jsonType, "", []byte(inJSON)); w.Code != 200 {
			t.Errorf("status %d", w.Code)
		}
	})
}

func TestFloodsFillOnlyTheirOwnStore(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	large := strings.Repeat("x", 4*textMax)
	name := &common.KeyValue{Key: "service.name", Value: attributes("", large)[0].Value}
	for what, c := range map[string]struct {
		count int
		span  *otlp.Span
		from  *resource.Resource
	}{
		"foreign spans":   {80_000, &otlp.Span{Name: "SELECT"}, nil},
		"quick acquires":  {8000, &otlp.Span{Name: "raftlock.acquire", Attributes: attributes("a", large, "b", large, "c", large, "d", large)}, nil},
		"large resources": {16_000, &otlp.Span{Name: large}, &resource.Resource{Attributes: []*common.KeyValue{name}}},
	} {
		r, before := &receiver{}, heap()
		r.add(acquired("a", time.Second), time.Now())
		for i := range c.count {
			c.span.TraceId, c.span.SpanId = fmt.Appendf(nil, "%16d", i), []byte("12345678")
			r.add(&otlp.TracesData{ResourceSpans: []*otlp.ResourceSpans{{Resource: c.from, ScopeSpans: []*otlp.ScopeSpans{{Spans: []*otlp.Span{c.span}}}}}}, time.Now())
		}
		if grown, shown := heap()-before, len(r.ready(time.Now())); grown > storeMax*5/4 || shown != 1 {
			t.Errorf("%s: %d bytes are kept, and %d acquires shown", what, grown, shown)
		}
	}
}

// As a text, bytes would take four times their size before they are cut.
func TestBytesAreNotKept(t *testing.T) {
	value := &common.AnyValue{Value: &common.AnyValue_BytesValue{BytesValue: []byte{1}}}
	if got := withPrefix([]*common.KeyValue{{Key: "a", Value: value}}, "a")[0].Value.GetStringValue(); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestStepsAreLimitedAndMayFormACircle(t *testing.T) {
	data := acquired("a", time.Second)
	scope := data.ResourceSpans[0].ScopeSpans[0]
	for i := range 2 * stepsMax {
		scope.Spans = append(scope.Spans, &otlp.Span{TraceId: []byte("a"), SpanId: fmt.Append(nil, i), ParentSpanId: []byte("a")})
	}
	for _, ids := range []string{"xy", "yx"} {
		scope.Spans = append(scope.Spans, &otlp.Span{SpanId: []byte(ids[:1]), ParentSpanId: []byte(ids[1:]), Name: "POST /locks/acquire", EndTimeUnixNano: 1})
	}
	r := &receiver{}
	r.add(data, time.Now())
	if got := r.ready(time.Now()); len(got) != 1 || len(got[0].Steps) != stepsMax || len(r.pending()) != 0 {
		t.Errorf("%d acquires are shown, and %d wait", len(got), len(r.pending()))
	}
}
