package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
)

// domain is the domain in the ErrorInfo of every refusal.
const domain = "raftlock"

// retryAfter is the default delay for the header Retry-After.
const retryAfter = time.Second

// errorBody is a refusal. Its field names are fixed (design section 11).
type errorBody struct {
	Success bool    `json:"success"`
	Error   problem `json:"error"`
}

type problem struct {
	Reason  string  `json:"reason"`
	Cause   string  `json:"cause,omitempty"`
	Message string  `json:"message"`
	Applied string  `json:"applied"`
	Holder  *holder `json:"holder,omitempty"`
}

// holder describes a holder of the lock.
type holder struct {
	Owner   string `json:"owner"`
	Version uint64 `json:"version"`
	Agent   string `json:"agent,omitempty"`
	Session string `json:"session,omitempty"`
	// Permit is nil if the lock has no permits.
	Permit *int `json:"permit,omitempty"`
}

// failure is an error with an explicit HTTP status, which overrides the default for its reason.
type failure struct {
	status int
	error
}

// invalid makes the error for a malformed request, which is not passed on to the API.
func invalid(format string, args ...any) error {
	return local(codes.InvalidArgument, api.Reason_REASON_INVALID, fmt.Sprintf(format, args...))
}

func denied(message string) error {
	return local(codes.PermissionDenied, api.Reason_REASON_DENIED, message)
}

func unknownPath(path string) error {
	return local(codes.NotFound, api.Reason_REASON_NOT_FOUND, "unknown path "+quoted(path)+
		": the paths are /locks, /locks/{key}, /locks/acquire, /locks/renew, /locks/release, /events, /cluster/info, /healthz, /readyz, /startupz and, where it is served, /metrics")
}

func local(code codes.Code, why api.Reason, message string) error {
	st, err := status.New(code, message).WithDetails(&errdetails.ErrorInfo{
		Reason: reasons.Name(why), Domain: domain, Metadata: map[string]string{"applied": "no"},
	})
	if err != nil {
		return status.Error(code, message) // a detail that cannot be packed is left out
	}
	return st.Err()
}

// refuse answers a request with an error, which comes from the API or from this
// package.
func refuse(w http.ResponseWriter, err error) {
	code, p, later := explain(err)
	count(w, p)
	if code == http.StatusTooManyRequests || code == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", strconv.Itoa(max(1, int(math.Ceil(later.Seconds())))))
	}
	answer(w, code, errorBody{Error: p})
}

// count reports a refusal to the writer that counts requests, if there is one.
func count(w http.ResponseWriter, p problem) {
	if counter, ok := w.(interface{ Refused(reason string) }); ok {
		counter.Refused(p.Reason)
	}
}

// explain returns the HTTP status of an error, its body, and when the caller should try again.
func explain(err error) (code int, p problem, later time.Duration) {
	if f, ok := errors.AsType[failure](err); ok {
		code, err = f.status, f.error
	}
	st := status.Convert(err)
	p = problem{Reason: reasons.Name(api.Reason_REASON_UNSPECIFIED), Message: st.Message(), Applied: "unknown"}
	why, later := api.Reason_REASON_UNSPECIFIED, retryAfter
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			if d.Domain == domain {
				why = api.Reason(api.Reason_value["REASON_"+d.Reason])
				p.Reason, p.Cause, p.Applied, p.Holder = d.Reason, d.Metadata["cause"], d.Metadata["applied"], holderOf(d.Metadata)
			}
		case *errdetails.RetryInfo:
			later = d.RetryDelay.AsDuration()
		}
	}
	return cmp.Or(code, statusOf(st.Code(), why, p.Applied)), p, later
}

// statusOf returns the HTTP status of a refusal. It is 504 (Gateway Timeout) if the outcome is
// unknown, or if the request timed out.
func statusOf(code codes.Code, why api.Reason, applied string) int {
	refusal, ok := reasons.Table[why]
	switch {
	case code == codes.Internal, !ok:
		return http.StatusInternalServerError
	case applied != "no", code == codes.DeadlineExceeded:
		return http.StatusGatewayTimeout
	}
	return refusal.HTTP
}

func holderOf(m map[string]string) *holder {
	token, err := strconv.ParseUint(m["holder_token"], 10, 64)
	if err != nil {
		return nil
	}
	return &holder{Owner: m["holder_owner"], Version: token, Agent: m["holder_agent"], Session: m["holder_session"]}
}
