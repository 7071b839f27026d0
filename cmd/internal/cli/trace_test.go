package cli

import (
	"bytes"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// acquired is the span of an acquire that took some time.
func acquired(id string, took time.Duration) *otlp.TracesData {
	text := func(key, value string) *common.KeyValue {
		return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: value}}}
	}
	return &otlp.TracesData{ResourceSpans: []*otlp.ResourceSpans{{ScopeSpans: []*otlp.ScopeSpans{{Spans: []*otlp.Span{{
		TraceId: []byte(id), SpanId: []byte(id), Name: "serve", EndTimeUnixNano: uint64(took),
		Attributes: []*common.KeyValue{text("raftlock.request", "acquire"), text("raftlock.lock", id), text("raftlock.outcome", "held")},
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

func TestTraceShowsSlowAcquires(t *testing.T) {
	t.Parallel()
	p := startWith(t, nil, "trace", "--listen", "127.0.0.1:0", "--slower", "1s")
	p.stderr.await(patience)
	_, address, _ := strings.Cut(strings.TrimSpace(p.stderr.String()), "ENDPOINT=")
	for _, data := range []*otlp.TracesData{acquired("quick", time.Millisecond), acquired("\x1bslow", 3*time.Second)} {
		resp, err := http.Post(address+"/v1/traces", "application/x-protobuf", bytes.NewReader(packed(t, data)))
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("status %d", resp.StatusCode)
		}
	}
	if got := p.line(); !strings.HasSuffix(got, `"\x1bslow": granted after 3.00s`) {
		t.Errorf("%q", got)
	}
	http.DefaultClient.CloseIdleConnections()
	p.signal(syscall.SIGINT)
	p.exits(130)
}
