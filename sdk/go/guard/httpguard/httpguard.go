// Package httpguard puts a guard in front of an http.Handler. It refuses a request whose fencing
// token is lower than the highest one seen for the same resource.
//
//	mux.Handle("PUT /report", httpguard.Handler(tokens, httpguard.Always("nightly-report"), write))
//	mux.Handle("GET /report", read) // a reader needs no token
//
// The client sends the token of its lock with each write:
//
//	token, err := lock.Token()
//	...
//	httpguard.SetToken(request.Header, token)
//
// A refused request never reaches the handler. These are the answers:
//
//	400  the token is not a positive integer, or there are several, or the resource's name is not allowed
//	412  the token is stale: the guard has seen a higher one, so the client must stop
//	428  the request has no token
//	503  the guard cannot check the token: its file failed, it was closed, or it is full
//
// # One at a time
//
// While the handler runs, all other requests for the same resource wait. So no request with an
// older token can come in between. Set http.Server.ReadTimeout, because a slow client blocks the
// others while the handler reads its body. A handler that runs for 10 s is logged.
//
// The handler's context has no deadline, and does not end when the caller leaves: a store can still
// apply a cancelled write, after the next holder's. It does end with the caller once the request's
// body has broken off, or the handler streams its answer.
//
// So write to your store before you flush the answer or send more than 4 KiB of it. After that, a caller that
// leaves cancels the write, and the store can apply it late. If you must write later, use context.WithoutCancel.
//
// http.TimeoutHandler belongs outside the guard, like all middleware that returns before its handler:
//
//	http.TimeoutHandler(httpguard.Handler(tokens, resource, write), time.Minute, "")
//
// # What it does not promise
//
// The guard trusts the token. A client that invents a very high one locks all others out, so
// let the guard see only requests of clients that you trust. Package guard says what is
// remembered after a restart.
package httpguard

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/sdk/go/guard"
)

// Header is the name of the header with the token, a decimal number.
const Header = "Raftlock-Token"

// SetToken adds the token to the headers of a request, in place of an earlier one.
func SetToken(h http.Header, token uint64) { h.Set(Header, strconv.FormatUint(token, 10)) }

// Always returns a resource function for a handler that writes to only one resource.
func Always(resource string) func(*http.Request) string {
	resource = strings.Clone(resource)
	return func(*http.Request) string { return resource }
}

// Handler returns a handler that passes only requests with a valid token on to next. resource
// names what a request writes to. Use one resource for one lock: tokens of different locks cannot
// be compared. Take the name from client input only if that same input decides where next writes.
// Otherwise a client can bypass the check.
//
// Handler panics if next is an http.TimeoutHandler.
func Handler(g *guard.Guard, resource func(*http.Request) string, next http.Handler) http.Handler {
	if reflect.TypeOf(next) == reflect.TypeOf(http.TimeoutHandler(nil, 0, "")) {
		panic("httpguard: put http.TimeoutHandler outside the guard: inside, it lets the next write begin while its handler still runs")
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent := r.Header.Values(Header)
		if len(sent) == 0 {
			http.Error(w, "the request needs the token of its lock, in the header "+Header, http.StatusPreconditionRequired)
			return
		}
		token, err := strconv.ParseUint(sent[0], 10, 64)
		if err != nil || len(sent) > 1 {
			http.Error(w, fmt.Sprintf("the header %s must have one number, got %.40q", Header, strings.Join(sent, ", ")), http.StatusBadRequest)
			return
		}
		err = g.Do(r.Context(), resource(r), token, func(ctx context.Context) error {
			serveAdmitted(ctx, next, w, r)
			return nil
		})
		if err != nil {
			http.Error(w, err.Error(), statusOf(err))
		}
	})
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, guard.ErrStale):
		return http.StatusPreconditionFailed
	case errors.Is(err, guard.ErrInvalid):
		return http.StatusBadRequest
	}
	return http.StatusServiceUnavailable
}
