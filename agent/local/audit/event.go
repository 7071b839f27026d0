package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"
)

// The events: values of Event.What.
const (
	// Took: an application was told that it holds a lock.
	Took = "took"
	// Released: the application gave the lock back.
	Released = "released"
	// Lost: the hold ended in another way. Reason says how.
	Lost = "lost"
	// Refused: a request was invalid, or a rule or limit denied it. Finding the lock held by
	// somebody else does not count as a refusal.
	Refused = "refused"
	// Forced: an administrator took the lock away from its holder.
	Forced = "forced"

	// OfTenant begins the events that a server records about tenants. It is followed by "connect",
	// "refuse", "grant", "release" or "force".
	OfTenant = "tenant-"

	// Dropped: events are missing here. Events says how many.
	Dropped = "dropped"
)

// Values of Event.Reason for Lost events. Refused events use the API's reasons.
const (
	// Expired: the lock was not renewed in time, or its maximum time ended.
	Expired = "EXPIRED"
	// Exited: the process that held the lock has exited. A Released event has it if the lock was held for another process.
	Exited = "EXITED"
	// Revoked: the lock was taken away by force.
	Revoked = "REVOKED"
	// Unknown: the cluster does not know the hold any more, for example because it was
	// restored from a backup.
	Unknown = "UNKNOWN"
)

// Caller is the process whose request or lock an event is about.
type Caller struct {
	// User is the name under which limits count the process, such as "uid:1000".
	User string `json:"user,omitempty"`
	// PID is 0 if unknown. Command is the process name from the kernel (comm), which the process
	// itself can change.
	PID     int32  `json:"pid,omitempty"`
	Command string `json:"command,omitempty"`
	// Program is the name that reads show for the process's lock, or "". Only the agent's log has it, in place of Command.
	Program string `json:"-"`
}

// LogAttrs returns what is known of the caller, as attributes for the agent's log.
func (c Caller) LogAttrs() (attrs []any) {
	if c.User != "" {
		attrs = append(attrs, "user", c.User)
	}
	if c.PID != 0 {
		attrs = append(attrs, "pid", c.PID)
	}
	if name := cmp.Or(c.Program, c.Command); name != "" {
		attrs = append(attrs, "command", name)
	}
	return attrs
}

// TraceOf returns the request's trace id, or "" if the trace is not sampled.
func TraceOf(ctx context.Context) string {
	if s := trace.SpanContextFromContext(ctx); s.IsSampled() {
		return s.TraceID().String()
	}
	return ""
}

// Event is one audit record. All fields except What are optional.
type Event struct {
	What  string `json:"event"`
	Lock  string `json:"lock,omitempty"`
	Token uint64 `json:"token,omitempty"`
	// Owner is the name that the holder gave itself in a request without a session.
	Owner string `json:"owner,omitempty"`
	Caller
	// Tenant, Sidecar and Address are set only in the events about tenants.
	Tenant  string `json:"tenant,omitempty"`
	Sidecar string `json:"sidecar,omitempty"`
	Address string `json:"address,omitempty"`
	// Reason is a machine-readable code, and Detail a human-readable message.
	Reason  string `json:"reason,omitempty"`
	Detail  string `json:"detail,omitempty"`
	TraceID string `json:"trace_id,omitempty"`
}

// Line is one line of the log, for programs that read it.
type Line struct {
	Time time.Time `json:"time"`
	Event
	// Only for Dropped: Events is the number of missing events, and Since the start of the gap.
	Events int        `json:"events,omitempty"`
	Since  *time.Time `json:"since,omitempty"`
}

// textMax is the maximum length of a string field, in bytes. Valid names are shorter, but a refused
// request can carry a name of megabytes.
const textMax = 1024

// shorten truncates string fields to textMax. It copies the prefix, so that the original string can
// be garbage collected.
func (e *Event) shorten() {
	for _, text := range []*string{&e.Lock, &e.Owner, &e.User, &e.Command, &e.Sidecar, &e.Reason, &e.Detail, &e.TraceID} {
		if len(*text) > textMax {
			*text = strings.ToValidUTF8(strings.Clone((*text)[:textMax]), "") + "..."
		}
	}
}

// size estimates the line's memory use, in bytes.
func (x *Line) size() int {
	const rest = 256
	return rest + len(x.Lock) + len(x.Owner) + len(x.User) + len(x.Sidecar) + len(x.Detail)
}

// encode returns the lines as JSON. Non-printable characters are escaped, because some of them
// change how a terminal displays the line.
func encode(lines []Line) []byte {
	var text bytes.Buffer
	to := json.NewEncoder(&text)
	to.SetEscapeHTML(false)
	for _, x := range lines {
		_ = to.Encode(x) // no value of these types can fail
	}
	out := make([]byte, 0, text.Len())
	for _, r := range text.String() {
		if r == '\n' || unicode.IsPrint(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, half := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, half)
		}
	}
	return out
}
