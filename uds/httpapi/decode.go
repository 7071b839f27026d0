package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/typed"
)

// Limits of the fields. The state machine has the same ones.
const (
	nameBytesMax     = 512
	metadataBytesMax = 4 << 10
	ttlMin           = 200 * time.Millisecond
	ttlMax           = 24 * time.Hour
	holdAtLeastMax   = 366 * 24 * time.Hour
	versionLimit     = 1 << 53
	// durationBytesMax is the longest string that is parsed as a duration.
	durationBytesMax = 100
)

// fields says which fields a request must have, and which others it may have.
type fields struct {
	verb        string
	must, other []string
}

var (
	acquireFields = fields{"acquire", []string{"key", "ttl"}, []string{"owner", "wait", "priority", "metadata", "request_id", "shared", "permits", "hold_at_least"}}
	renewFields   = fields{"renew", []string{"key"}, []string{"version", "owner", "ttl"}}
	releaseFields = fields{"release", []string{"key"}, []string{"version", "owner", "ttl"}}
)

// requestBody is the body of a request. An absent field is nil or zero. Zero is unambiguous,
// because version 0 and empty names are refused. An empty owner counts as absent.
type requestBody struct {
	key, owner, requestID string
	ttl, wait             *uint64
	priority              int32
	metadata              map[string]string
	version               uint64
	shared                bool
	permits               uint32
	holdAtLeast           *uint64
}

// terms returns how the lock is to be held, or nil for an ordinary exclusive lock.
func (q *requestBody) terms() *api.Terms {
	t := &api.Terms{Permits: q.permits}
	if q.holdAtLeast != nil {
		t.LeastNanos = *q.holdAtLeast
	}
	switch {
	case q.shared:
		t.Mode = api.Mode_MODE_SHARED
	case q.permits > 0:
		t.Mode = api.Mode_MODE_PERMIT
	case t.LeastNanos == 0:
		return nil
	}
	return t
}

// fieldParsers maps each field to the function that parses its value.
var fieldParsers = map[string]func(*requestBody, json.RawMessage) error{
	"key": func(q *requestBody, v json.RawMessage) (err error) { q.key, err = nameOf("key", v); return err },
	"owner": func(q *requestBody, v json.RawMessage) (err error) {
		if string(v) != `""` { // like an absent one
			q.owner, err = nameOf("owner", v)
		}
		return err
	},
	"request_id": func(q *requestBody, v json.RawMessage) (err error) {
		q.requestID, err = nameOf("request_id", v)
		return err
	},
	"ttl": func(q *requestBody, v json.RawMessage) (err error) {
		q.ttl, err = parseDuration("ttl", v, ttlMin, ttlMax)
		return err
	},
	"wait": func(q *requestBody, v json.RawMessage) (err error) {
		q.wait, err = parseDuration("wait", v, 0, ttlMax)
		return err
	},
	"priority": func(q *requestBody, v json.RawMessage) (err error) { q.priority, err = priorityOf(v); return err },
	"metadata": func(q *requestBody, v json.RawMessage) (err error) { q.metadata, err = metadataOf(v); return err },
	"version":  func(q *requestBody, v json.RawMessage) (err error) { q.version, err = versionOf(v); return err },
	"shared":   func(q *requestBody, v json.RawMessage) (err error) { q.shared, err = sharedOf(v); return err },
	"permits":  func(q *requestBody, v json.RawMessage) (err error) { q.permits, err = permitsOf(v); return err },
	"hold_at_least": func(q *requestBody, v json.RawMessage) (err error) {
		q.holdAtLeast, err = parseDuration("hold_at_least", v, 0, holdAtLeastMax)
		return err
	},
}

// decode reads the body of a request.
func decode(w http.ResponseWriter, r *http.Request, f fields) (*requestBody, error) {
	body, err := readBody(w, r)
	if err != nil {
		return nil, err
	}
	return parse(body, f)
}

// readBody reads the body of a request to its end. net/http detects a client's disconnect only
// after the whole body has been read.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyBytesMax))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, failure{http.StatusRequestEntityTooLarge, invalid("the body has more than %d KiB: send less", bodyBytesMax>>10)}
	case err != nil:
		return nil, invalid("the body cannot be read (%v): send it again", err)
	}
	clearReadDeadline(w)
	return asUTF8(body, r.Header.Get("Content-Type"))
}

func parse(body []byte, f fields) (*requestBody, error) {
	if err := checkEncoding(body); err != nil {
		return nil, err
	}
	q := &requestBody{}
	seen, err := object(body, f.named, func(field string, v json.RawMessage) error {
		if string(v) == "null" && slices.Contains(f.other, field) {
			return nil // many programs write null for a field that they leave out
		}
		return fieldParsers[field](q, v)
	})
	switch {
	case errors.Is(err, errNotJSON):
		return nil, notAnObject(body)
	case err != nil:
		return nil, err
	}
	for _, field := range f.must {
		if !seen[field] {
			return nil, invalid("%s: must be given; %s takes %s", field, f.verb, f.list())
		}
	}
	return q, nil
}

// named maps a field name from a request to its canonical name. Letter case, "_" and "-" make no
// difference, because languages write names in different ways: "requestId" is request_id.
func (f fields) named(given string) (string, error) {
	for _, field := range slices.Concat(f.must, f.other) {
		if bare(field) == bare(given) {
			return field, nil
		}
	}
	return "", invalid("%s: %s has no such field; it takes %s", quoted(given), f.verb, f.list())
}

func bare(field string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(field))
}

func (f fields) list() string {
	return strings.Join(f.must, ", ") + " and optionally " + strings.Join(f.other, ", ")
}

// errNotJSON means that a text is not exactly one JSON object.
var errNotJSON = errors.New("not JSON")

// notAnObject returns the error for a body that is not a JSON object, with the position of the
// syntax error and an example.
func notAnObject(body []byte) error {
	const example = `{"key":"jobs","ttl":"30s"}`
	var syntax *json.SyntaxError
	if !errors.As(json.Unmarshal(body, new(json.RawMessage)), &syntax) {
		return invalid("the body must be a JSON object, such as %s", example)
	}
	at := max(0, min(int(syntax.Offset), len(body))-1)
	return invalid("the body is not JSON (%s): %v. It must be an object, such as %s", position(body, at), syntax, example)
}

// position converts a byte offset to a line and a column, both counted from 1.
func position(text []byte, at int) string {
	before := text[:at]
	line := bytes.Count(before, []byte("\n")) + 1
	column := utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Sprintf("line %d, column %d", line, column)
}

// object reads one JSON object, and refuses any text after it. known maps each key to its canonical
// field name, and take receives the value of each field.
func object(text []byte, known func(given string) (field string, err error), take func(field string, v json.RawMessage) error) (seen map[string]bool, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil, errNotJSON
	}
	seen = make(map[string]bool)
	for d.More() {
		t, err := d.Token()
		given, ok := t.(string)
		var v json.RawMessage
		if err == nil && ok {
			err = d.Decode(&v)
		}
		if err != nil || !ok {
			return nil, errNotJSON
		}
		field, err := known(given)
		if err != nil {
			return nil, err
		}
		if seen[field] {
			return nil, invalid("%s: appears twice; give it only once", quoted(given))
		}
		seen[field] = true
		if err := take(field, v); err != nil {
			return nil, err
		}
	}
	if _, err := d.Token(); err != nil {
		return nil, errNotJSON
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errNotJSON
	}
	return seen, nil
}

func text(field string, v json.RawMessage) (s string, err error) {
	switch {
	case len(v) > 0 && v[0] == '"' && json.Unmarshal(v, &s) == nil:
		return s, nil
	case string(v) == "null":
		return "", invalid("%s: must be a string, got null", field)
	case len(v) > 0 && (v[0] == '{' || v[0] == '['):
		return "", invalid("%s: must be a string, got %s", field, quoted(string(v)))
	}
	return "", invalid("%s: must be a string, so write it in quotes: %s", field, quoted(string(v)))
}

func nameOf(field string, v json.RawMessage) (string, error) {
	s, err := text(field, v)
	if err != nil {
		return "", err
	}
	return s, name(field, s)
}

// name checks the name of a lock, an owner, a request or a field of metadata.
func name(field, s string) error {
	switch {
	case s == "":
		return invalid("%s: is empty; a name has 1 to %d bytes", field, nameBytesMax)
	case len(s) > nameBytesMax:
		return invalid("%s: has %d bytes; a name has 1 to %d", field, len(s), nameBytesMax)
	case !utf8.ValidString(s):
		return invalid("%s: must be valid UTF-8", field)
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return r < 0x20 || r >= 0x7f && r < 0xa0 }); i >= 0 {
		return invalid("%s: has control characters, such as %q (a shell or a file may have added a line break); leave them out", field, string([]rune(s[i:])[:1]))
	}
	return nil
}

// parseDuration parses a duration from minimum to maximum. Only 0 may be without a
// unit: for other numbers, some programs mean seconds and others milliseconds.
func parseDuration(field string, v json.RawMessage, minimum, maximum time.Duration) (*uint64, error) {
	s := string(v)
	if len(v) > 0 && v[0] == '"' {
		_ = json.Unmarshal(v, &s) // cannot fail: the decoder has already validated v
	} else if len(v) > 0 && (v[0] == '{' || v[0] == '[' || v[0] == 't' || v[0] == 'f') {
		return nil, invalid(`%s: must be a string with a unit, such as "30s", got %s`, field, quoted(s))
	}
	if len(s) > durationBytesMax {
		return nil, invalid("%s: %s is not a duration; write a number and its unit, such as \"30s\"", field, quoted(s))
	}
	d, err := typed.Duration(s)
	switch {
	case err != nil:
		return nil, invalid(`%s: %v. It must be a string with a unit, such as "30s"`, field, err)
	case d < minimum || d > maximum:
		return nil, invalid("%s: %s is out of range; give a duration between %v and %v", field, quoted(s), minimum, maximum)
	}
	nanos := uint64(d)
	return &nanos, nil
}

// whole matches a whole number in the forms that programs write: 7, "7" or 7.0. A
// number with an exponent is refused, because its last digits may have been rounded
// away.
var whole = regexp.MustCompile(`^"?(-?[0-9]{1,20})(?:\.0+)?"?$`)

func wholeOf(v json.RawMessage) string {
	if m := whole.FindSubmatch(v); m != nil {
		return string(m[1])
	}
	return ""
}

func sharedOf(v json.RawMessage) (bool, error) {
	switch string(v) {
	case "true", `"true"`:
		return true, nil
	case "false", `"false"`:
		return false, nil
	}
	return false, invalid("shared: %s is neither true nor false", quoted(string(v)))
}

func permitsOf(v json.RawMessage) (uint32, error) {
	n, err := strconv.ParseUint(wholeOf(v), 10, 32)
	if err != nil || n == 0 { // 0 would mean an ordinary lock
		return 0, invalid("permits: %s is not a whole number above 0; it is the number of concurrent holders", quoted(string(v)))
	}
	return uint32(n), nil
}

func priorityOf(v json.RawMessage) (int32, error) {
	n, err := strconv.ParseInt(wholeOf(v), 10, 32)
	if err != nil {
		return 0, invalid("priority: %s is not a whole number between -2147483648 and 2147483647; higher goes first", quoted(string(v)))
	}
	return int32(n), nil
}

func versionOf(v json.RawMessage) (uint64, error) {
	n, err := strconv.ParseUint(wholeOf(v), 10, 64)
	if err != nil || n == 0 || n >= versionLimit {
		return 0, invalid("version: %s must be the positive integer that acquire returned; omit it to use the current version", quoted(string(v)))
	}
	return n, nil
}

func metadataOf(v json.RawMessage) (map[string]string, error) {
	if len(v) == 0 || v[0] != '{' {
		return nil, invalid(`metadata: must be an object with string values, such as {"host":"db1"}`)
	}
	out, size := make(map[string]string), 0
	_, err := object(v, func(key string) (string, error) { return key, name("metadata", key) }, func(key string, v json.RawMessage) error {
		s, err := text("metadata "+quoted(key), v)
		if err != nil {
			return err
		}
		out[key] = s
		if size += len(key) + len(s); size > metadataBytesMax {
			return invalid("metadata: keys and values exceed the limit of %d bytes", metadataBytesMax)
		}
		return nil
	})
	return out, err
}

// quoted returns a caller's text in quotes for an error message, cut short if it is
// long.
func quoted(s string) string {
	const shown = 40
	if len(s) > shown {
		s = strings.ToValidUTF8(s[:shown], "") + "..."
	}
	return fmt.Sprintf("%q", s)
}
