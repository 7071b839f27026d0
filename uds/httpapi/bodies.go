package httpapi

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/names"
	"github.com/raftlock/raftlock/internal/typed"
)

// Limits of the fields. The state machine has the same ones.
const (
	metadataBytesMax = 4 << 10
	ttlMin           = 200 * time.Millisecond
	ttlMax           = 24 * time.Hour
	holdAtLeastMax   = 366 * 24 * time.Hour
	versionLimit     = 1 << 53
)

// acquireBody is the body of an acquire. In all bodies, null means that a field is absent, because
// many programs write that. So does an empty owner.
type acquireBody struct {
	Key         string             `json:"key"`
	TTL         *duration          `json:"ttl"`
	Owner       string             `json:"owner"`
	Wait        *duration          `json:"wait"`
	Priority    *whole             `json:"priority"`
	Metadata    map[string]*string `json:"metadata"`
	RequestID   *string            `json:"request_id"`
	Shared      truth              `json:"shared"`
	Permits     *whole             `json:"permits"`
	HoldAtLeast *duration          `json:"hold_at_least"`
}

func (b *acquireBody) validate() error {
	err := cmp.Or(
		name("key", b.Key),
		optionalName("owner", b.Owner),
		b.TTL.within("ttl", ttlMin, ttlMax),
		b.Wait.within("wait", 0, ttlMax),
		b.HoldAtLeast.within("hold_at_least", 0, holdAtLeastMax),
		b.Priority.within("priority", math.MinInt32, math.MaxInt32, "give a 32-bit integer; higher goes first"),
		b.Permits.within("permits", 1, math.MaxUint32, "give the number of concurrent holders, above 0"),
		validMetadata(b.Metadata),
	)
	switch {
	case err != nil:
		return err
	case b.TTL == nil:
		return invalid(`ttl: must be given, such as "30s"`)
	case b.RequestID != nil && *b.RequestID == "":
		return invalid("request_id: is empty; give a new id for each acquire, or leave the field out")
	}
	return optionalName("request_id", orZero(b.RequestID))
}

func (b *acquireBody) request() *api.AcquireRequest {
	q := &api.AcquireRequest{
		Lock: b.Key, Owner: b.Owner, TtlNanos: b.TTL.nanos(), WaitNanos: b.Wait.nanos(), Priority: int32(orZero(b.Priority)),
		Metadata: make(map[string]string, len(b.Metadata)), RequestId: orZero(b.RequestID),
	}
	for key, value := range b.Metadata {
		q.Metadata[key] = *value
	}
	return q
}

// terms returns how the lock is to be held, or nil for an ordinary exclusive lock.
func (b *acquireBody) terms() *api.Terms {
	t := &api.Terms{Permits: uint32(orZero(b.Permits)), LeastNanos: uint64(orZero(b.HoldAtLeast))}
	switch {
	case bool(b.Shared):
		t.Mode = api.Mode_MODE_SHARED
	case t.Permits > 0:
		t.Mode = api.Mode_MODE_PERMIT
	case t.LeastNanos == 0:
		return nil
	}
	return t
}

// holdBody is the body of a renewal or a release.
type holdBody struct {
	Key     string    `json:"key"`
	Version *token    `json:"version"`
	Owner   string    `json:"owner"`
	TTL     *duration `json:"ttl"`
}

func (b *holdBody) validate() error {
	return cmp.Or(
		name("key", b.Key),
		optionalName("owner", b.Owner),
		(*whole)(b.Version).within("version", 1, versionLimit-1, "give the positive integer that acquire returned"),
		b.TTL.within("ttl", ttlMin, ttlMax),
	)
}

func orZero[T any](given *T) (value T) {
	if given != nil {
		value = *given
	}
	return value
}

// name checks the name of a lock, an owner, a request or a field of metadata.
func name(field, s string) error {
	if complaint := names.Check(s); complaint != "" {
		return invalid("%s: %s", field, complaint)
	}
	return nil
}

func optionalName(field, s string) error {
	if s == "" {
		return nil
	}
	return name(field, s)
}

func validMetadata(metadata map[string]*string) error {
	size := 0
	for key, value := range metadata {
		if err := name("a key of metadata", key); err != nil {
			return err
		}
		if value == nil {
			return invalid("metadata %s: must be a string, got null", quoted(key))
		}
		size += len(key) + len(*value)
	}
	if size > metadataBytesMax {
		return invalid("metadata: keys and values exceed the limit of %d bytes", metadataBytesMax)
	}
	return nil
}

// duration is a string with a unit. Only 0 may be without one: for other numbers, some programs mean
// seconds and others milliseconds.
type duration time.Duration

func (d *duration) UnmarshalJSON(value []byte) error {
	var text string
	if json.Unmarshal(value, &text) != nil {
		text = string(value) // a number, for example
	}
	if err := d.set(text); err != nil {
		return fmt.Errorf(`%w. It must be a string with a unit, such as "30s"`, err)
	}
	return nil
}

func (d *duration) set(text string) error {
	const bytesMax = 100
	if len(text) > bytesMax {
		return errors.New(quoted(text) + " is not a duration")
	}
	parsed, err := typed.Duration(text)
	*d = duration(parsed)
	return err
}

func (d *duration) within(field string, least, most time.Duration) error {
	if d != nil && (*d < duration(least) || *d > duration(most)) {
		return invalid("%s: %v is out of range; give a duration between %v and %v", field, time.Duration(*d), least, most)
	}
	return nil
}

func (d *duration) nanos() *uint64 {
	if d == nil {
		return nil
	}
	return new(uint64(*d))
}

// whole is a whole number in the forms that programs write: 7, "7" or 7.0.
type whole int64

var zeroFraction = regexp.MustCompile(`\.0+$`)

func (n *whole) UnmarshalJSON(value []byte) error {
	text := strings.Trim(string(value), `"`)
	parsed, err := strconv.ParseInt(zeroFraction.ReplaceAllString(text, ""), 10, 64)
	if err != nil {
		return fmt.Errorf("%s is not a whole number of at most 18 digits, without an exponent", quoted(text))
	}
	*n = whole(parsed)
	return nil
}

func (n *whole) within(field string, least, most whole, advice string) error {
	if n != nil && (*n < least || *n > most) {
		return invalid("%s: %d is out of range; %s", field, *n, advice)
	}
	return nil
}

// token is a fencing token, as a number or a string.
type token whole

func (t *token) UnmarshalJSON(value []byte) error {
	parsed, err := typed.Token(strings.Trim(string(value), `"`))
	if err != nil {
		return fmt.Errorf("%w. It may be sent as a string", err)
	}
	*t = token(min(parsed, math.MaxInt64))
	return nil
}

// truth is true or false, with or without quotes.
type truth bool

func (t *truth) UnmarshalJSON(value []byte) error {
	switch string(value) {
	case "true", `"true"`:
		*t = true
	case "false", `"false"`, "null":
		*t = false
	default:
		return fmt.Errorf("%s is neither true nor false", quoted(string(value)))
	}
	return nil
}
