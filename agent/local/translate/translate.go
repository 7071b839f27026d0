// Package translate turns the state machine's result codes into the reasons of the API
// (api/reasons), into messages that say what to do next, and into outcomes for metrics.
package translate

import (
	"fmt"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// ofCodes maps the state machine's result codes to API reasons. Codes that never reach an
// application are omitted, and would map to INVALID.
var ofCodes = map[command.Code]api.Reason{
	command.Code_CODE_OK:             api.Reason_REASON_OK,
	command.Code_CODE_INVALID:        api.Reason_REASON_INVALID,
	command.Code_CODE_LIMIT:          api.Reason_REASON_LIMIT,
	command.Code_CODE_NO_SESSION:     api.Reason_REASON_SESSION_ENDED,
	command.Code_CODE_SUPERSEDED:     api.Reason_REASON_SUPERSEDED,
	command.Code_CODE_WRONG_SECRET:   api.Reason_REASON_DENIED,
	command.Code_CODE_WRONG_PROCESS:  api.Reason_REASON_DENIED,
	command.Code_CODE_EXISTS:         api.Reason_REASON_EXISTS,
	command.Code_CODE_STALE_SEQUENCE: api.Reason_REASON_USED_UP,
	command.Code_CODE_USED_UP:        api.Reason_REASON_USED_UP,
	command.Code_CODE_HELD:           api.Reason_REASON_HELD,
	command.Code_CODE_NOT_HELD:       api.Reason_REASON_NOT_HELD,
	command.Code_CODE_STALE_TOKEN:    api.Reason_REASON_STALE_TOKEN,
	command.Code_CODE_NOT_OWNER:      api.Reason_REASON_NOT_OWNER,
	command.Code_CODE_NOT_WAITING:    api.Reason_REASON_NOT_WAITING,
	command.Code_CODE_NO_PROCESS:     api.Reason_REASON_NOT_FOUND,
	command.Code_CODE_NOT_FOUND:      api.Reason_REASON_NOT_FOUND,
	command.Code_CODE_WRONG_CLUSTER:  api.Reason_REASON_INVALID,
	command.Code_CODE_UNKNOWN_KIND:   api.Reason_REASON_UNSUPPORTED,
	command.Code_CODE_DENIED:         api.Reason_REASON_DENIED,
	command.Code_CODE_RATE_LIMITED:   api.Reason_REASON_RATE_LIMITED,
}

// Unlogged reports whether the leader has refused a tenant's command without logging it. That says
// nothing about an earlier attempt.
func Unlogged(r *command.Result) bool {
	return r.Code == command.Code_CODE_DENIED || r.Code == command.Code_CODE_RATE_LIMITED || r.Limit == command.Limit_LIMIT_TENANT_MEMORY
}

// Reason returns the reason that an application gets for a code.
func Reason(c command.Code) api.Reason {
	if r, ok := ofCodes[c]; ok {
		return r
	}
	return api.Reason_REASON_INVALID
}

// ofEnds has the reasons for which an acquire can end.
var ofEnds = map[command.Gone]api.Reason{
	command.Gone_GONE_RELEASED:  api.Reason_REASON_RELEASED,
	command.Gone_GONE_CANCELLED: api.Reason_REASON_CANCELLED,
	command.Gone_GONE_REFUSED:   api.Reason_REASON_HELD,
	command.Gone_GONE_LOST:      api.Reason_REASON_LOST,
	command.Gone_GONE_REVOKED:   api.Reason_REASON_REVOKED,
	command.Gone_GONE_UNNAMED:   api.Reason_REASON_CANCELLED,
	command.Gone_GONE_LIMIT:     api.Reason_REASON_LIMIT,
	command.Gone_GONE_INVALID:   api.Reason_REASON_INVALID,
}

// EndReason returns the reason for which a hold or a wait has ended.
func EndReason(g command.Gone) api.Reason {
	if r, ok := ofEnds[g]; ok {
		return r
	}
	return api.Reason_REASON_LOST
}

// TooMany returns the error text for a rate-limited request. limits describes the rate limit, and
// later is the retry delay.
func TooMany(what, limits string, later time.Duration) string {
	text := "too many " + what
	if limits != "" {
		text += ": " + limits
	}
	return fmt.Sprintf("%s; retry in %v", text, max(later.Round(time.Millisecond), time.Millisecond))
}
