package httpapi

import (
	"encoding/binary"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
)

const good = `"key":"k","owner":"o","ttl":"30s"`

// For each kind of bad request, the error says which field is wrong and what to do. The
// request never reaches the API.
func TestBadBodies(t *testing.T) {
	for _, c := range []struct {
		name, path, body string
		code             int
		says             string
	}{
		{"nothing", "acquire", ``, 400, `unexpected EOF. It must be an object, such as {"key"`},
		{"a form", "acquire", `key=k&owner=o`, 400, `the body is not JSON (line 1, column 1): invalid character 'k'`},
		{"a list", "acquire", `[]`, 400, "the body must be a JSON object"},
		{"compressed", "acquire", "\x1f\x8b\x08", 400, "send it uncompressed"},
		{"a comma too many", "acquire", "{\n" + good + ",\n}", 400, "(line 2, column 34): invalid character ','"},
		{"trailing garbage", "acquire", `{` + good + `} x`, 400, "after top-level value"},
		{"two objects", "acquire", `{` + good + `}{}`, 400, "after top-level value"},
		{"an unknown field", "acquire", `{` + good + `,"tll":"3s"}`, 400, `"tll": this request has no such field; it takes key, ttl, owner, wait`},
		{"a field of another request", "acquire", `{` + good + `,"version":3}`, 400, `"version"`},
		{"a wait to renew", "renew", `{"key":"k","owner":"o","wait":"3s"}`, 400, `"wait"`},
		{"a field twice", "acquire", `{` + good + `,"key":"k"}`, 400, `"key": appears twice`},
		{"a field twice, in capitals", "acquire", `{` + good + `,"KEY":"k"}`, 400, `"KEY": appears twice`},
		{"a field twice, escaped", "acquire", `{` + good + `,"k\u0065y":"j"}`, 400, `"key": appears twice`},
		{"no key", "acquire", `{"owner":"o","ttl":"30s"}`, 400, "key: must be given"},
		{"no key", "release", `{"version":7}`, 400, "key: must be given"},
		{"no ttl", "acquire", `{"key":"k","owner":"o"}`, 400, "ttl: must be given"},
		{"an empty key", "acquire", `{"key":"","owner":"o","ttl":"30s"}`, 400, "key: must be given"},
		{"an empty request id", "acquire", `{` + good + `,"request_id":""}`, 400, "request_id: is empty"},
		{"null", "acquire", `{"key":null,"owner":"o","ttl":"30s"}`, 400, "key: must be given"},
		{"a number for a name", "acquire", `{"key":1,"owner":"o","ttl":"30s"}`, 400, `key: must be a string, so write it in quotes`},
		{"a long key", "acquire", bodyOf(field("key", strings.Repeat("k", 513)), `"owner":"o","ttl":"30s"`), 400, "key: must be at most 512 bytes, but has 513"},
		{"control characters", "acquire", `{"key":"a\nb","owner":"o","ttl":"30s"}`, 400, `key: must not contain control characters, but has U+000A`},
		{"ttl a number", "acquire", `{"key":"k","owner":"o","ttl":30}`, 400, `ttl: "30" has no unit: write 30s for seconds, or 30ms for milliseconds. It must be a string with a unit, such as "30s"`},
		{"ttl without a unit", "acquire", `{"key":"k","owner":"o","ttl":"30"}`, 400, `ttl: "30" has no unit`},
		{"ttl empty", "acquire", `{"key":"k","owner":"o","ttl":""}`, 400, `ttl: "" is not a length of time`},
		{"ttl null", "acquire", `{"key":"k","owner":"o","ttl":null}`, 400, "ttl: "},
		{"ttl an object", "acquire", `{"key":"k","owner":"o","ttl":{"seconds":30}}`, 400, `It must be a string with a unit, such as "30s"`},
		{"ttl of a clock", "acquire", `{"key":"k","owner":"o","ttl":"00:00:30"}`, 400, "ttl: "},
		{"ttl of ISO 8601", "acquire", `{"key":"k","owner":"o","ttl":"PT30S"}`, 400, "is not a length of time: write a number and its unit"},
		{"ttl very long", "acquire", bodyOf(`"key":"k","owner":"o"`, field("ttl", strings.Repeat("1", 9999))), 400, "is not a duration"},
		{"ttl zero", "acquire", `{"key":"k","owner":"o","ttl":"0s"}`, 400, "give a duration between 200ms and 24h"},
		{"ttl negative", "acquire", `{"key":"k","owner":"o","ttl":"-1s"}`, 400, "between 200ms and 24h"},
		{"ttl too small", "acquire", `{"key":"k","owner":"o","ttl":"199ms"}`, 400, "between 200ms and 24h"},
		{"ttl too large", "renew", `{"key":"k","owner":"o","ttl":"25h"}`, 400, "between 200ms and 24h"},
		{"ttl wrong in a release", "release", `{"key":"k","owner":"o","ttl":"x"}`, 400, "ttl: "},
		{"wait negative", "acquire", `{` + good + `,"wait":"-1s"}`, 400, "give a duration between 0s and 24h"},
		{"priority a word", "acquire", `{` + good + `,"priority":"high"}`, 400, "priority: "},
		{"priority empty", "acquire", `{` + good + `,"priority":""}`, 400, "priority: "},
		{"priority too large", "acquire", `{` + good + `,"priority":2147483648}`, 400, "priority: "},
		{"priority with a fraction", "acquire", `{` + good + `,"priority":1.5}`, 400, "priority: "},
		{"shared a word", "acquire", `{` + good + `,"shared":"yes"}`, 400, "is neither true nor false"},
		{"no permits", "acquire", `{` + good + `,"permits":0}`, 400, "permits: 0 is out of range"},
		{"permits negative", "acquire", `{` + good + `,"permits":-1}`, 400, "above 0"},
		{"a minimum time without a unit", "acquire", `{` + good + `,"hold_at_least":300}`, 400, `hold_at_least: "300" has no unit`},
		{"a minimum time too long", "acquire", `{` + good + `,"hold_at_least":"8785h"}`, 400, "between 0s and 8784h"},
		{"permits to renew", "renew", `{"key":"k","owner":"o","permits":3}`, 400, `"permits": this request has no such field; it takes key, version, owner, ttl`},
		{"version zero", "release", `{"key":"k","owner":"o","version":0}`, 400, "version: "},
		{"version empty", "release", `{"key":"k","owner":"o","version":""}`, 400, "version: "},
		{"version too large", "renew", `{"key":"k","owner":"o","version":9007199254740992}`, 400, "version: "},
		{"version with an exponent", "renew", `{"key":"k","owner":"o","version":1e3}`, 400, "version: "},
		{"rounded version", "release", `{"key":"k","version":3.7737085733437e+15}`, 400, `version: "3.7737085733437e+15" has an exponent, so digits were probably lost`},
		{"metadata a text", "acquire", `{` + good + `,"metadata":"x"}`, 400, "metadata: "},
		{"metadata of numbers", "acquire", `{` + good + `,"metadata":{"a":1}}`, 400, `metadata "a": must be a string`},
		{"metadata twice", "acquire", `{` + good + `,"metadata":{"a":"1","a":"2"}}`, 400, "appears twice"},
		{"metadata nested", "acquire", `{` + good + `,"metadata":{"a":{"b":"c"}}}`, 400, "must be a string"},
		{"metadata too large", "acquire", bodyOf(good, field("metadata", map[string]string{"a": strings.Repeat("x", 4096)})), 400, "exceed the limit of 4096 bytes"},
		{"no UTF-8", "acquire", "{\"key\":\"\xff\",\"owner\":\"o\",\"ttl\":\"30s\"}", 400, "the body is not UTF-8 (line 1, column 9): send it uncompressed, as UTF-8"},
		{"Latin-1", "acquire", "{\r\n\"key\":\"b\xfccher\"}", 400, "(line 2, column 9)"},
		{"half a character of UTF-16", "acquire", "\xff\xfe{", 400, "a damaged character (line 1, column 1)"},
		{"half a surrogate pair of UTF-16", "acquire", "\xff\xfe\x00\xd8{\x00", 400, "a damaged character"},
		{"UTF-16 without a mark", "acquire", inUTF16(binary.LittleEndian, "{"+good+"}"), 400, "UTF-16 with a byte order mark"},
		{"UTF-16BE without a mark", "acquire", inUTF16(binary.BigEndian, "{"+good+"}"), 400, "UTF-16 with a byte order mark"},
		{"UTF-32", "acquire", "\xff\xfe\x00\x00{\x00\x00\x00}\x00\x00\x00", 400, "the body is not UTF-8"},
		{"a field twice, first as null", "acquire", `{"OWNER":null,` + good + `}`, 400, `"owner": appears twice`},
		{"metadata of null", "acquire", `{` + good + `,"metadata":{"a":null}}`, 400, `metadata "a": must be a string, got null`},
		{"metadata without a key", "acquire", `{` + good + `,"metadata":{"":"a"}}`, 400, "a key of metadata: must be given"},
		{"half a surrogate pair", "acquire", `{"key":"\ud800","owner":"o","ttl":"30s"}`, 400, "surrogate"},
		{"the wrong half", "acquire", `{"key":"\udc00\ud800","owner":"o","ttl":"30s"}`, 400, "surrogate"},
		{"a body too large", "acquire", bodyOf(good, field("metadata", map[string]string{"a": strings.Repeat("x", 70_000)})), 413, "64 KiB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fake{}
			w := ask(config(f), http.MethodPost, "/locks/"+c.path, c.body, nil)
			p := told(t, w)
			if w.Code != c.code || p.Reason != "INVALID" || p.Applied != "no" || !strings.Contains(p.Message, c.says) {
				t.Errorf("%d %+v", w.Code, p)
			}
			if f.asked != nil {
				t.Errorf("asked %v", f.asked)
			}
		})
	}
}

func TestBadReads(t *testing.T) {
	for target, says := range map[string]string{
		"/locks/":                              "key: is empty",
		"/locks/" + strings.Repeat("x", 513):   "but has 513",
		"/locks/%ff":                           "must be UTF-8",
		"/locks/%0a":                           "control characters",
		"/locks/a?stale=yes":                   "give true or false",
		"/locks/a?stale":                       "has no value",
		"/locks/a?prefix=b":                    "unknown parameter",
		"/locks?stale=true&stale=true":         "2 times",
		"/locks?limit=0":                       "from 1 to 1000",
		"/locks?limit=1001":                    "from 1 to 1000",
		"/locks?limit=-1":                      "from 1 to 1000",
		"/locks?prefix=":                       "has no value",
		"/locks?contested=yes":                 "give true or false",
		"/locks?held=yes":                      "give true or false",
		"/locks?expiring=soon":                 "such as",
		"/locks?expiring=0s":                   "expiring",
		"/locks/a?people=some":                 "give true or false",
		"/locks?metadata.=x":                   "unknown parameter",
		"/locks?colour=red":                    "the parameters are: prefix, pattern",
		"/locks?a;b":                           "a semicolon as %3B",
		"/locks?metadata.k=1&metadata.k=2":     "2 times",
		"/locks/a?stale=true&nonsense=1&x=2&y": "",
	} {
		f := &fake{}
		w := ask(config(f), http.MethodGet, target, "", nil)
		if p := told(t, w); w.Code != 400 || p.Reason != "INVALID" || !strings.Contains(p.Message, says) || f.asked != nil {
			t.Errorf("%.40s: %d %+v", target, w.Code, p)
		}
	}
	w := ask(config(&fake{}), http.MethodPost, "/locks/acquire?key=k", "{"+good+"}", nil)
	if p := told(t, w); w.Code != 400 || !strings.Contains(p.Message, "the JSON body") {
		t.Errorf("a query on a write: %d %+v", w.Code, p)
	}
}

func TestContentTypes(t *testing.T) {
	for _, c := range []struct {
		given     string
		unix, tcp bool
	}{
		{"", true, false},
		{"application/json", true, true},
		{"Application/JSON; charset=UTF-8", true, true},
		{"application/json; charset=latin1", true, true},   // the body is ASCII
		{"application/x-www-form-urlencoded", true, false}, // the type that curl -d sends
		{"text/plain;charset=UTF-8", true, false},
		{"application/octet-stream", true, false},
		{"application/vnd.locks+json", true, false},
		{"multipart/form-data; boundary=x", false, false},
		{"text/xml", false, false},
		{"nonsense//", false, false},
	} {
		for _, tcp := range []bool{false, true} {
			f := &fake{answer: &api.AcquireResponse{Lock: heldLock}}
			conf := config(f)
			conf.TCP, conf.Writes = tcp, true
			w := ask(conf, http.MethodPost, "http://127.0.0.1/locks/acquire", "{"+good+"}", func(r *http.Request) {
				if c.given != "" {
					r.Header.Set("Content-Type", c.given)
				}
			})
			want := map[bool]bool{false: c.unix, true: c.tcp}[tcp]
			if taken := w.Code == 200; taken != want {
				t.Errorf("%q over TCP %v: %d %s", c.given, tcp, w.Code, w.Body)
			}
			if !want && (w.Code != 415 || told(t, w).Reason != "INVALID") {
				t.Errorf("%q over TCP %v: %d", c.given, tcp, w.Code)
			}
		}
	}
}

// A web page can make a browser send some requests. Over TCP these are refused.
func TestOverTCP(t *testing.T) {
	for _, c := range []struct {
		name, method, target, origin string
		writes                       bool
		code                         int
	}{
		{"a read", "GET", "http://127.0.0.1:7951/locks/a", "", false, 200},
		{"a read by name", "GET", "http://LOCALHOST:7951/locks/a", "", false, 200},
		{"a read by IPv6", "GET", "http://[::1]:7951/locks/a", "", false, 200},
		{"a read without a port", "GET", "http://[::1]/locks/a", "", false, 200},
		{"a rebound name", "GET", "http://evil.example:7951/locks/a", "", false, 403},
		{"a name like an address", "GET", "http://127.0.0.1.evil.example/locks/a", "", false, 403},
		{"another address", "GET", "http://10.0.0.1:7951/metrics", "", false, 403},
		{"all addresses", "GET", "http://0.0.0.0:7951/locks", "", false, 403},
		{"health under any name", "GET", "http://pod.example/healthz", "", false, 200},
		{"readiness under any name", "GET", "http://pod.example/readyz", "", false, 200},
		{"a write, off", "POST", "http://127.0.0.1:7951/locks/acquire", "", false, 403},
		{"a write, on", "POST", "http://127.0.0.1:7951/locks/acquire", "", true, 200},
		{"a write of a rebound name", "POST", "http://evil.example:7951/locks/acquire", "", true, 403},
		{"a write of a page", "POST", "http://127.0.0.1:7951/locks/acquire", "http://evil.example", true, 403},
		{"a write of a page of another port", "POST", "http://127.0.0.1:7951/locks/acquire", "http://127.0.0.1:8080", true, 403},
		{"a write of a page without origin", "POST", "http://127.0.0.1:7951/locks/acquire", "null", true, 403},
		{"a write of its own origin", "POST", "http://127.0.0.1:7951/locks/acquire", "http://127.0.0.1:7951", true, 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fake{answer: &api.AcquireResponse{Lock: heldLock}}
			body := "{" + good + "}"
			if c.method == "GET" {
				f.answer, body = &api.GetResponse{Lock: &api.LockInfo{Name: "a", Held: true, Holder: &api.Holder{}}}, ""
			}
			conf := config(f)
			conf.TCP, conf.Writes = true, c.writes
			w := ask(conf, c.method, c.target, body, func(r *http.Request) {
				r.Header.Set("Content-Type", "application/json")
				if c.origin != "" {
					r.Header.Set("Origin", c.origin)
				}
			})
			if w.Code != c.code {
				t.Fatalf("%d %s", w.Code, w.Body)
			}
			if c.code == 403 && (told(t, w).Reason != "DENIED" || f.asked != nil) {
				t.Errorf("asked %v", f.asked)
			}
		})
	}
	f := &fake{answer: &api.AcquireResponse{Lock: heldLock}}
	if w := ask(config(f), "POST", "http://anything/locks/acquire", "{"+good+"}", nil); w.Code != 200 {
		t.Errorf("on the Unix socket any host will do: %d", w.Code)
	}
}

func refusalOf(code codes.Code, why string, applied string, more ...protoadapt.MessageV1) error {
	st, err := status.New(code, "so it is").WithDetails(append([]protoadapt.MessageV1{&errdetails.ErrorInfo{
		Reason: why, Domain: domain, Metadata: map[string]string{
			"applied": applied, "holder_owner": "uid:7", "holder_token": "12", "holder_agent": "a", "holder_session": "ab",
		},
	}}, more...)...)
	if err != nil {
		panic(err)
	}
	return st.Err()
}

func TestEveryReasonHasItsStatus(t *testing.T) {
	for why, refusal := range reasons.Table {
		name, code := reasons.Name(why), refusal.HTTP
		w := ask(config(&fake{err: refusalOf(codes.Aborted, name, "no")}), "POST", "/locks/acquire", "{"+good+"}", nil)
		if p := told(t, w); w.Code != code || p.Reason != name || p.Applied != "no" || p.Message != "so it is" {
			t.Errorf("%s: %d %+v", name, w.Code, p)
		}
		if retry := w.Header().Get("Retry-After") != ""; retry != (code == 429 || code == 503) {
			t.Errorf("%s: Retry-After %v with %d", name, retry, code)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		name  string
		err   error
		code  int
		retry string
		want  problem
	}{
		{"an unknown outcome", refusalOf(codes.Unavailable, "NO_QUORUM", "unknown"), 504, "", problem{Reason: "NO_QUORUM", Applied: "unknown"}},
		{"out of time", refusalOf(codes.DeadlineExceeded, "NO_LEADER", "no"), 504, "", problem{Reason: "NO_LEADER", Applied: "no"}},
		{"when to come back", refusalOf(codes.ResourceExhausted, "RATE_LIMITED", "no", &errdetails.RetryInfo{RetryDelay: durationpb.New(1200 * time.Millisecond)}),
			429, "2", problem{Reason: "RATE_LIMITED", Applied: "no"}},
		{"when to come back, soon", refusalOf(codes.ResourceExhausted, "RATE_LIMITED", "no", &errdetails.RetryInfo{RetryDelay: durationpb.New(time.Millisecond)}),
			429, "1", problem{Reason: "RATE_LIMITED", Applied: "no"}},
		{"nobody foresaw it", refusalOf(codes.Internal, "UNSPECIFIED", "unknown"), 500, "", problem{Reason: "UNSPECIFIED", Applied: "unknown"}},
		{"a reason of a later version", refusalOf(codes.Aborted, "BORED", "no"), 500, "", problem{Reason: "BORED", Applied: "no"}},
		{"an error without details", status.Error(codes.Unimplemented, "so it is"), 500, "", problem{Reason: "UNSPECIFIED", Applied: "unknown"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := ask(config(&fake{err: c.err}), "POST", "/locks/acquire", "{"+good+"}", nil)
			p := told(t, w)
			if w.Code != c.code || w.Header().Get("Retry-After") != c.retry || p.Reason != c.want.Reason || p.Applied != c.want.Applied {
				t.Errorf("%d, Retry-After %q, %+v", w.Code, w.Header().Get("Retry-After"), p)
			}
		})
	}
	w := ask(config(&fake{err: refusalOf(codes.Aborted, "HELD", "no")}), "POST", "/locks/acquire", "{"+good+"}", nil)
	if p := told(t, w); p.Holder == nil || *p.Holder != (holder{Owner: "uid:7", Version: 12, Agent: "a", Session: "ab"}) {
		t.Errorf("the holder is told as %+v", p.Holder)
	}
}
