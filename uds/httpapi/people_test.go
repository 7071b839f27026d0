package httpapi

import (
	"encoding/binary"
	"net/http"
	"strings"
	"testing"
	"unicode/utf16"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, u := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, u)
	}
	return string(out)
}

// A request has the same meaning in all the forms in which people, editors and
// languages write it.
func TestBodiesAsPeopleSendThem(t *testing.T) {
	const clean = `{"key":"bücher/😀","owner":"o","ttl":"30s","wait":"0s","priority":3,"request_id":"r","metadata":{"Host":"db1"}}`
	ask := func(t *testing.T, body, contentType string) proto.Message {
		t.Helper()
		f := &fake{answer: &api.AcquireResponse{Lock: heldLock}}
		w := ask(config(f), http.MethodPost, "/locks/acquire", body, func(r *http.Request) { r.Header.Set("Content-Type", contentType) })
		if w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		return f.asked
	}
	replace := func(pairs ...string) string {
		out := strings.NewReplacer(pairs...).Replace(clean)
		if out == clean {
			t.Fatalf("nothing replaced: %v", pairs)
		}
		return out
	}
	want := ask(t, clean, "application/json")
	for name, c := range map[string]struct{ body, contentType string }{
		"a byte-order mark":            {"\ufeff" + clean, ""},
		"UTF-16, as PowerShell writes": {inUTF16(binary.LittleEndian, "\ufeff"+clean+"\r\n"), ""},
		"UTF-16, big end first":        {inUTF16(binary.BigEndian, "\ufeff"+clean), ""},
		"UTF-16 with its charset":      {inUTF16(binary.LittleEndian, "\ufeff"+clean), "application/json; charset=utf-16"},
		"Windows line ends":            {replace(",", ",\r\n") + "\r\n", ""},
		"fields in capitals":           {replace(`"key"`, `"Key"`, `"owner"`, `"OWNER"`, `"ttl"`, `"TTL"`, `"request_id"`, `"RequestID"`), ""},
		"fields as JavaScript writes":  {replace(`request_id`, `requestId`), ""},
		"fields with hyphens":          {replace(`request_id`, `request-id`), ""},
		"a number as text":             {replace(`:3`, `:"3"`), ""},
		"a number with a point":        {replace(`:3`, `:3.0`), ""},
		"a unit after a space":         {replace(`30s`, ` 30 s`), ""},
		"a unit as a word":             {replace(`30s`, `30 seconds`), ""},
		"a wait of the number 0":       {replace(`"0s"`, `0`), ""},
		"text/plain":                   {clean, "text/plain;charset=UTF-8"},
		"characters escaped":           {replace("ü", `\u00fc`, "😀", `\ud83d\ude00`), "text/plain; charset=ISO-8859-1"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := ask(t, c.body, c.contentType); !proto.Equal(got, want) {
				t.Errorf("asked %v, want %v", got, want)
			}
		})
	}

	// Many programs write null for a field that they leave out.
	const short = `{"key":"k","owner":"o","ttl":"30s"`
	if got, want := ask(t, short+`,"wait":null,"priority":null,"request_id":null,"shared":null,"permits":null,"hold_at_least":null,"metadata":null}`, ""), ask(t, short+"}", ""); !proto.Equal(got, want) {
		t.Errorf("with null: asked %v, want %v", got, want)
	}
}

// U+FFFD is an ordinary character of a name, if the caller wrote it.
func TestReplacementCharacter(t *testing.T) {
	for _, body := range []string{"{\"key\":\"\ufffd\"}", inUTF16(binary.BigEndian, "\ufeff"+`{"key":"\ufffd"}`)} {
		var b holdBody
		if err := parse([]byte(body), &b); err != nil || b.Key != "\ufffd" {
			t.Errorf("%q: got %q, %v", body, b.Key, err)
		}
	}
}

// A token may come as text, for example from a shell or a database. It is accepted as a
// number.
func TestVersionAsText(t *testing.T) {
	for _, version := range []string{`7`, `"7"`, `7.0`} {
		f := &fake{answer: &api.ReleaseResponse{Lock: heldLock}}
		w := ask(config(f), http.MethodPost, "/locks/release", `{"key":"k","owner":"o","version":`+version+`}`, nil)
		if w.Code != http.StatusOK || f.asked.(*api.ReleaseRequest).Token != 7 {
			t.Errorf("%s: %d %s, asked %v", version, w.Code, w.Body, f.asked)
		}
	}
}

// If the Content-Type names an encoding other than UTF-8, the request is refused,
// unless it has a byte order mark or all its characters are ASCII.
func TestDeclaredEncoding(t *testing.T) {
	f := &fake{}
	w := ask(config(f), http.MethodPost, "/locks/acquire", `{"key":"bücher","owner":"o","ttl":"30s"}`, func(r *http.Request) {
		r.Header.Set("Content-Type", "text/plain; charset=ISO-8859-1")
	})
	if p := told(t, w); w.Code != 400 || !strings.Contains(p.Message, `the body is in "ISO-8859-1": send UTF-8`) || f.asked != nil {
		t.Errorf("%d %+v", w.Code, p)
	}
}

// A slash at the end changes nothing, unless it may belong to a lock's name.
func TestPathsAsPeopleWriteThem(t *testing.T) {
	for _, c := range []struct {
		method, target string
		code           int
		says           string
	}{
		{"POST", "/locks/acquire/", 200, `"success":true`},
		{"GET", "/healthz/", 200, "alive"},
		{"GET", "/locks/jobs/", 404, `nobody holds the lock \"jobs/\"`},
		{"GET", "/locks/acquire", 404, `POST /locks/acquire takes it`},
		{"GET", "/locks/", 400, "GET /locks for a list"},
		{"GET", "/Locks/a", 404, `unknown path \"/Locks/a\": the paths are /locks`},
		{"DELETE", "/locks/a", 405, "POST to /locks/acquire, /locks/renew or /locks/release"},
		{"POST", "/locks/a", 405, "POST to /locks/acquire"},
	} {
		f := &fake{answer: &api.AcquireResponse{Lock: heldLock}}
		body := ""
		if c.method == "GET" {
			f.answer = &api.GetResponse{Lock: &api.LockInfo{Name: "a"}}
		} else {
			body = "{" + good + "}"
		}
		if w := ask(config(f), c.method, c.target, body, nil); w.Code != c.code || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s %s: %d %s", c.method, c.target, w.Code, w.Body)
		}
	}
}
