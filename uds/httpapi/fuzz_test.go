package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/names"
	"github.com/raftlock/raftlock/internal/typed"
)

// withBareNames gives each field of a JSON object one spelling, such as "requestid".
func withBareNames(t *testing.T, body []byte) []byte {
	t.Helper()
	var given map[string]json.RawMessage
	if err := json.Unmarshal(body, &given); err != nil {
		t.Fatal(err)
	}
	renamed := make(map[string]json.RawMessage)
	for field, value := range given {
		renamed[strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(field))] = value
	}
	body, err := json.Marshal(renamed)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// If parse accepts a body, the body is valid JSON, its values are within their bounds,
// and encoding/json reads the same values from it.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		`{"key":"k","owner":"o","ttl":"30s"}`,
		`{"key":"k","owner":"o","ttl":"30s","requestId":"r"}`,
		`{"key":"a/b","owner":"o","ttl":"1m","wait":"5s","priority":-2,"metadata":{"a":"1"},"request_id":"r"}`,
		`{"key":"\ud83d\ude00\\u","owner":"\"","ttl":"30s"}`, `{"key":"k","owner":"o","ttl":"30s"}x`, `{"key":"\ud800"}`, `[{}]`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var b acquireBody
		if parse(body, &b) != nil {
			return
		}
		q := b.request()
		body = []byte(typed.Text(string(body)))
		var plain struct {
			Key       string            `json:"key"`
			Owner     string            `json:"owner"`
			RequestID string            `json:"requestid"`
			Metadata  map[string]string `json:"metadata"`
			Priority  int32             `json:"priority"`
			TTL       string            `json:"ttl"`
			Wait      string            `json:"wait"`
		}
		if !json.Valid(body) {
			t.Fatalf("%q is understood, and is no JSON", body)
		}
		if err := json.Unmarshal(withBareNames(t, body), &plain); err != nil {
			return // such as a quoted number, which encoding/json refuses
		}
		if q.Lock != plain.Key || q.Owner != plain.Owner || q.RequestId != plain.RequestID || q.Priority != plain.Priority {
			t.Fatalf("%q is understood as %+v", body, q)
		}
		for k, v := range plain.Metadata {
			if q.Metadata[k] != v || strings.Contains(k+v, "\uFFFD") && !bytes.Contains(body, []byte("\uFFFD")) && !bytes.Contains(bytes.ToLower(body), []byte(`\ufffd`)) {
				t.Fatalf("%q: metadata %q", body, q.Metadata)
			}
		}
		for _, name := range []string{q.Lock, cmp.Or(q.Owner, "none")} {
			if name == "" || len(name) > names.BytesMax || !utf8.ValidString(name) {
				t.Fatalf("%q has the name %q", body, name)
			}
			if strings.Contains(name, "\uFFFD") && !bytes.Contains(body, []byte("\uFFFD")) && !bytes.Contains(bytes.ToLower(body), []byte(`\ufffd`)) {
				t.Fatalf("%q: a character was replaced in %q", body, name)
			}
		}
		if q.TtlNanos == nil || *q.TtlNanos < uint64(ttlMin) || *q.TtlNanos > uint64(ttlMax) {
			t.Fatalf("%q has a TTL of %v", body, q.TtlNanos)
		}
	})
}

// A lock's name can be written into a path in several ways. Each way asks for this
// lock, or is refused.
func FuzzKey(f *testing.F) {
	for _, seed := range []string{"a", "a/b", "a//b", "../x", "%", "%2F", "acquire", "a?b#c", "é", ".", "/"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, key string) {
		for _, path := range []string{url.PathEscape(key), strings.ReplaceAll(url.PathEscape(key), "%2F", "/")} {
			r, err := http.NewRequest(http.MethodGet, "http://localhost/locks/"+path, nil)
			if err != nil {
				continue
			}
			api := &fake{answer: &api.GetResponse{}}
			w := ask(config(api), http.MethodGet, "/", "", func(q *http.Request) { q.URL = r.URL })
			if name("key", key) != nil {
				if w.Code != http.StatusBadRequest || api.asked != nil {
					t.Fatalf("%q: %d, asked %v", path, w.Code, api.asked)
				}
				continue
			}
			if got := asGet(t, api).Lock; got != key {
				t.Fatalf("%q asks for %q, not %q", path, got, key)
			}
		}
	})
}

func asGet(t *testing.T, f *fake) *api.GetRequest {
	t.Helper()
	q, ok := f.asked.(*api.GetRequest)
	if !ok {
		t.Fatalf("asked %v", f.asked)
	}
	return q
}

// If a query is accepted, the API gets exactly what the query says, within the bounds.
func FuzzQuery(f *testing.F) {
	for _, seed := range []string{
		"prefix=a&limit=10&stale=true", "pattern=*%2F%3F&owner=o&contested=false&after=x", "metadata.a=1&metadata.b=", "limit=0", "a=%zz", "prefix=", "x=1&x=2", "stale=t",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, query string) {
		q := &api.ListRequest{}
		r := &http.Request{URL: &url.URL{RawQuery: query}}
		if parameters(r, func(name, value string) error { return listParameter(q, name, value) }) != nil {
			return
		}
		if q.Limit > limitMax {
			t.Errorf("%q asks for %d", query, q.Limit)
		}
		said, err := url.ParseQuery(query)
		if err != nil {
			t.Fatalf("%q is understood, and is none: %v", query, err)
		}
		meant := url.Values{}
		add := func(name, value string, is bool) {
			if is {
				meant.Set(name, value)
			}
		}
		add("prefix", q.Prefix, q.Prefix != "")
		add("pattern", q.Pattern, q.Pattern != "")
		add("owner", q.Owner, q.Owner != "")
		add("after", q.After, q.After != "")
		add("contested", strconv.FormatBool(q.Contested), said.Has("contested"))
		add("stale", strconv.FormatBool(q.Stale), said.Has("stale"))
		for k, v := range q.Metadata {
			add(metadataPrefix+k, v, true)
		}
		if said.Has("limit") {
			if n, err := strconv.Atoi(said.Get("limit")); err != nil || n != int(q.Limit) {
				t.Errorf("%q asks for %d", query, q.Limit)
			}
			said.Del("limit")
		}
		for _, name := range []string{"contested", "stale"} { // "t" and "1" are true, too
			if value, err := strconv.ParseBool(said.Get(name)); err == nil {
				said.Set(name, strconv.FormatBool(value))
			}
		}
		if said.Encode() != meant.Encode() {
			t.Errorf("%q is understood as %q", query, meant.Encode())
		}
	})
}
