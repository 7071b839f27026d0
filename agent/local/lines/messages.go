package lines

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

const (
	// protocol is the number in welcome. Protocol 2 added the op "change", and minimum times of more
	// than a day. Protocol 3 added "lost" and "cause" to "unlock", and protocol 4 the op "program".
	protocol = 4
	// numberMax is the largest integer that every JSON parser represents exactly.
	numberMax = 1<<53 - 1
	// requestBytesMax limits every message but hello and program. The longest valid message is under
	// half this size.
	requestBytesMax = 64 << 10
	keyBytesMin     = 32
	keyBytesMax     = 128
	// listedMax limits the locks listed in a hello. It exceeds locksMax, because a disconnected
	// client can request more locks without learning that they are refused.
	listedMax = command.NamedMax
)

// head has the fields that all messages share.
type head struct {
	Op string `json:"op"`
	ID uint64 `json:"id"`
}

type traced struct {
	Traceparent string `json:"traceparent"`
	Tracestate  string `json:"tracestate"`
}

type helloMessage struct {
	head
	Key   string   `json:"key"`
	TTL   uint32   `json:"ttl_ms"`
	Now   *float64 `json:"now"`
	Until *float64 `json:"until"`
	Locks list     `json:"locks"`
}

type list []listed

type listed struct {
	ID    uint64 `json:"id"`
	Name  string `json:"name"`
	Token uint64 `json:"token"`
}

type lockMessage struct {
	head
	traced
	Name        string            `json:"name"`
	Try         bool              `json:"try"`
	Shared      bool              `json:"shared"`
	Permits     *uint32           `json:"permits"`
	HoldAtLeast uint64            `json:"hold_at_least_ms"`
	Priority    int32             `json:"priority"`
	Metadata    map[string]string `json:"metadata"`
}

type unlockMessage struct {
	head
	traced
	Token uint64 `json:"token"`
	Lost  bool   `json:"lost"`
	Cause string `json:"cause"`
}

// causes has the values of "cause". Others count as unknown, because a refusal would end the session.
var causes = map[string]api.HoldEnd{
	"":             api.HoldEnd_HOLD_END_NOT_RENEWED,
	"maximum_time": api.HoldEnd_HOLD_END_MAXIMUM_TIME,
}

func (m *unlockMessage) release() *api.Release {
	r := &api.Release{Hold: m.ID, Token: m.Token, Lost: m.Lost}
	if m.Lost {
		r.Cause = causes[m.Cause]
	}
	return r
}

type changeMessage struct {
	head
	Token       uint64  `json:"token"`
	HoldAtLeast *uint64 `json:"hold_at_least_ms"`
}

type programMessage struct {
	head
	Name string `json:"name"`
}

type pingMessage struct {
	head
	Now *float64 `json:"now"`
}

// reply is any message from the agent to the client.
type reply struct {
	Op       string  `json:"op"`
	ID       uint64  `json:"id,omitempty"`
	Protocol int     `json:"protocol,omitempty"`
	Session  string  `json:"session,omitempty"`
	Token    uint64  `json:"token,omitempty"`
	Permit   *uint32 `json:"permit,omitempty"`
	Position uint64  `json:"position,omitempty"`
	Holder   string  `json:"holder,omitempty"`
	Until    *int64  `json:"until,omitempty"`
	By       string  `json:"by,omitempty"`
	Why      string  `json:"why,omitempty"`
	Reason   string  `json:"reason,omitempty"`
	explanation
}

// explanation says more about a reason.
type explanation struct {
	Cause   string `json:"cause,omitempty"`
	Message string `json:"message,omitempty"`
}

func decodeHead(line []byte) (h head, err error) {
	if !utf8.Valid(line) { // the decoder would replace invalid bytes, so lock names could collide
		return h, errors.New("the line is not valid UTF-8")
	}
	err = json.Unmarshal(line, &h)
	return h, explain(err)
}

// decodeRequest decodes any message other than hello.
func decodeRequest(line []byte, m any) error {
	if len(line) > requestBytesMax {
		return fmt.Errorf("the message must have at most %d bytes, got %d", requestBytesMax, len(line))
	}
	return decode(line, m)
}

// wholeCharacters is like strictDecoder, but refuses half of a surrogate pair. Replacing that by U+FFFD could turn
// two names into one lock. Duplicate field names and other capitals are accepted.
var wholeCharacters = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), jsontext.AllowInvalidUTF8(false))

// decode decodes a whole message, whose line decodeHead has accepted.
func decode(line []byte, m any) error {
	err := jsonv2.Unmarshal(line, m, wholeCharacters)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok { // only a surrogate can cause it; a wrong field is reported first
		err = cmp.Or(strictDecoder(line).Decode(m), errors.New("the message has half of a surrogate pair: send whole characters"))
	}
	return explain(err)
}

// strictDecoder refuses unknown fields: a misspelled field such as "shared" must not silently
// change the lock's mode.
func strictDecoder(data []byte) *json.Decoder {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	return d
}

// UnmarshalJSON stops at listedMax, because decoded entries need much more memory than their JSON.
func (l *list) UnmarshalJSON(data []byte) error {
	d := strictDecoder(data)
	if first, _ := d.Token(); first != nil && first != json.Delim('[') {
		return errors.New(`hello: "locks" must be a list`)
	}
	for d.More() {
		if len(*l) == listedMax {
			return fmt.Errorf(`hello: "locks" must have at most %d entries`, listedMax)
		}
		var x listed
		if err := d.Decode(&x); err != nil {
			return err
		}
		*l = append(*l, x)
	}
	return nil
}

func decodeHello(line []byte) (*helloMessage, error) {
	m := &helloMessage{}
	if err := decode(line, m); err != nil {
		return nil, err
	}
	const ttlMin, ttlMax = command.TTLNanosMin / 1e6, command.TTLNanosMax / 1e6
	switch {
	case m.ID == 0 || m.ID > numberMax:
		return nil, fmt.Errorf("id must be from 1 to 2^53 - 1, got %d", m.ID)
	case len(m.Key) < keyBytesMin || len(m.Key) > keyBytesMax:
		return nil, fmt.Errorf("key must have %d to %d bytes, got %d", keyBytesMin, keyBytesMax, len(m.Key))
	case m.TTL < ttlMin || m.TTL > ttlMax:
		return nil, fmt.Errorf("ttl_ms must be from %d to %d, got %d", int(ttlMin), int(ttlMax), m.TTL)
	case m.ID > 1 && m.Until == nil:
		return nil, fmt.Errorf(`hello: "until" is required to resume a session (id is %d; a new session has id 1)`, m.ID)
	}
	seen := make(map[uint64]bool)
	for _, x := range m.Locks {
		if seen[x.ID] {
			return nil, fmt.Errorf(`hello: id %d appears twice in "locks"`, x.ID)
		}
		seen[x.ID] = true
		if x.ID == 0 || x.ID >= m.ID {
			return nil, fmt.Errorf(`hello: id %d in "locks" must be at least 1 and less than hello's id (%d)`, x.ID, m.ID)
		}
		if complaint := command.ValidName(x.Name); complaint != "" && x.Token != 0 {
			return nil, fmt.Errorf(`hello: the held lock with id %d in "locks" has an invalid name: %s`, x.ID, complaint)
		}
	}
	return m, checkNow(m.Now)
}

func checkNow(now *float64) error {
	if now == nil {
		return errors.New(`the field "now" is missing`)
	}
	if *now < 0 || *now > numberMax {
		return fmt.Errorf(`the field "now" must be from 0 to 2^53 - 1, got %v`, *now)
	}
	return nil
}

func decodeLock(line []byte) (*api.SessionRequest, error) {
	var m lockMessage
	if err := decodeRequest(line, &m); err != nil {
		return nil, err
	}
	least, err := minimumNanos(m.HoldAtLeast)
	if err != nil {
		return nil, err
	}
	a := &api.Acquire{Seq: m.ID, Lock: m.Name, Try: m.Try, Priority: m.Priority, Metadata: m.Metadata}
	terms := &api.Terms{LeastNanos: least}
	switch {
	case m.Shared && m.Permits != nil:
		return nil, errors.New("permits cannot be combined with shared")
	case m.Shared:
		terms.Mode = api.Mode_MODE_SHARED
	case m.Permits != nil:
		terms.Mode, terms.Permits = api.Mode_MODE_PERMIT, *m.Permits
	case m.HoldAtLeast == 0:
		return &api.SessionRequest{Trace: m.trace(), Request: &api.SessionRequest_Acquire{Acquire: a}}, nil
	}
	a.Terms = terms
	return &api.SessionRequest{Trace: m.trace(), Request: &api.SessionRequest_Take{Take: &api.Take{Acquire: a}}}, nil
}

func decodeChange(line []byte) (*api.SetMinimum, error) {
	var m changeMessage
	if err := decodeRequest(line, &m); err != nil {
		return nil, err
	}
	if m.HoldAtLeast == nil {
		return nil, errors.New(`the field "hold_at_least_ms" is missing; 0 means no minimum time`)
	}
	least, err := minimumNanos(*m.HoldAtLeast)
	return &api.SetMinimum{Hold: m.ID, Token: m.Token, LeastNanos: least}, err
}

func minimumNanos(ms uint64) (uint64, error) {
	const msMax uint64 = command.MinimumNanosMax / 1e6
	if ms > msMax {
		return 0, fmt.Errorf("hold_at_least_ms must be from 0 to %d (366 days), got %d", msMax, ms)
	}
	return ms * 1e6, nil
}

func (t traced) trace() *api.Trace {
	if t.Traceparent == "" {
		return nil
	}
	return &api.Trace{Traceparent: t.Traceparent, Tracestate: t.Tracestate}
}

// wanted describes each Go field type in JSON terms, for error messages.
var wanted = map[reflect.Kind]string{
	reflect.String:  "a string",
	reflect.Bool:    "true or false",
	reflect.Float64: "a number",
	reflect.Int32:   "a whole number of 32 bits",
	reflect.Uint32:  "a whole number from 0 to 2^32 - 1",
	reflect.Uint64:  "a whole number from 0 to 2^53 - 1",
	reflect.Map:     "an object of strings",
	reflect.Struct:  "an object",
}

// explain rewrites an error of encoding/json, which names Go's types and quotes input of any length.
func explain(err error) error {
	if err == nil {
		return nil
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := wrong.Field[strings.LastIndex(wrong.Field, ".")+1:]
		switch {
		case strings.HasPrefix(strings.ToLower(wrong.Field), "metadata."): // the client's key follows
			field = "metadata"
		case field == "":
			field = "each message, and each entry of locks,"
		}
		return fmt.Errorf("%s must be %s, got %.40s", field, wanted[wrong.Type.Kind()], wrong.Value)
	}
	if wrong, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("the line is not JSON: %w at byte %d", wrong, wrong.Offset)
	}
	return fmt.Errorf("%.100s", strings.TrimPrefix(err.Error(), "json: "))
}
