// Package reasons has the one table of the reasons for which a request is refused: what each
// becomes in gRPC, in HTTP and on the command line, and what the caller can do. Tests compare
// the errors of the SDKs and docs/errors.md with it.
package reasons

import (
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Exit statuses of the CLI, after sysexits.h.
const (
	ExitUsage       = 64 // the request is invalid
	ExitNotAcquired = 75 // try again later
	ExitLost        = 76 // the caller does not hold the lock, or no longer
	ExitDenied      = 77 // this user may not do it
)

// A Refusal says what a caller is told about one reason.
type Refusal struct {
	Code codes.Code // the gRPC status code
	HTTP int
	Exit int
	// Advice says what the caller can do, if the text of the refusal does not say it. It must fit
	// both releases and renewals.
	Advice string
}

// Table has every reason but OK and UNSPECIFIED, which refuse nothing.
var Table = map[api.Reason]Refusal{
	api.Reason_REASON_HELD: {codes.Aborted, http.StatusConflict, ExitNotAcquired,
		"try again later, or set a wait time to queue for the lock"},
	api.Reason_REASON_NOT_HELD: {codes.FailedPrecondition, http.StatusConflict, ExitLost,
		"it was released or revoked, or its lease expired: stop the work that it protected"},
	api.Reason_REASON_NOT_OWNER: {codes.PermissionDenied, http.StatusForbidden, ExitLost,
		"if you held it, it was released or revoked, or its lease expired: stop the work that it protected"},
	api.Reason_REASON_STALE_TOKEN: {codes.FailedPrecondition, http.StatusPreconditionFailed, ExitLost,
		"that grant has ended: stop the work that it protected"},
	api.Reason_REASON_LOST:         {codes.FailedPrecondition, http.StatusConflict, ExitLost, ""},
	api.Reason_REASON_NOT_FOUND:    {codes.NotFound, http.StatusNotFound, ExitNotAcquired, ""},
	api.Reason_REASON_INVALID:      {codes.InvalidArgument, http.StatusBadRequest, ExitUsage, ""},
	api.Reason_REASON_QUEUE_FULL:   {codes.ResourceExhausted, http.StatusTooManyRequests, ExitNotAcquired, ""},
	api.Reason_REASON_NOT_WAITING:  {codes.FailedPrecondition, http.StatusConflict, ExitNotAcquired, ""},
	api.Reason_REASON_NO_LEADER:    {codes.Unavailable, http.StatusServiceUnavailable, ExitNotAcquired, ""},
	api.Reason_REASON_NO_QUORUM:    {codes.Unavailable, http.StatusServiceUnavailable, ExitNotAcquired, ""},
	api.Reason_REASON_RATE_LIMITED: {codes.ResourceExhausted, http.StatusTooManyRequests, ExitNotAcquired, ""},
	api.Reason_REASON_DENIED:       {codes.PermissionDenied, http.StatusForbidden, ExitDenied, ""},
	api.Reason_REASON_LIMIT:        {codes.ResourceExhausted, http.StatusTooManyRequests, ExitNotAcquired, ""},
	api.Reason_REASON_SUPERSEDED:   {codes.Aborted, http.StatusConflict, ExitNotAcquired, ""},
	api.Reason_REASON_CANCELLED:    {codes.Canceled, http.StatusGatewayTimeout, ExitNotAcquired, ""},
	api.Reason_REASON_RELEASED:     {codes.FailedPrecondition, http.StatusConflict, ExitNotAcquired, ""},
	api.Reason_REASON_REVOKED: {codes.FailedPrecondition, http.StatusConflict, ExitLost,
		"finish your work, and release the lock with that token"},
	api.Reason_REASON_SESSION_ENDED: {codes.FailedPrecondition, http.StatusConflict, ExitNotAcquired, ""},
	api.Reason_REASON_EXPIRED:       {codes.FailedPrecondition, http.StatusConflict, ExitLost, ""},
	api.Reason_REASON_USED_UP:       {codes.FailedPrecondition, http.StatusConflict, ExitNotAcquired, ""},
	api.Reason_REASON_UNSUPPORTED: {codes.Unimplemented, http.StatusNotImplemented, ExitNotAcquired,
		"upgrade all agents, and finish the upgrade"},
	api.Reason_REASON_EXISTS: {codes.AlreadyExists, http.StatusConflict, ExitNotAcquired,
		"choose another owner"},
}

// Name returns the name that callers see, such as "STALE_TOKEN".
func Name(r api.Reason) string { return strings.TrimPrefix(r.String(), "REASON_") }

// CauseName returns the name that callers see, such as "DRAINED". It is empty if there is no cause.
func CauseName(c api.Cause) string {
	if c == api.Cause_CAUSE_UNSPECIFIED {
		return ""
	}
	return strings.TrimPrefix(c.String(), "CAUSE_")
}
