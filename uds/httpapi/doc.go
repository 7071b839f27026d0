// Package httpapi serves reads and requests without a session as JSON over HTTP/1.1, for curl and
// for languages without an SDK (design section 11). Health checks and metrics are there too. It
// only translates: each request goes to an api.RaftLockServer, and the answer or the error comes
// back as JSON. This package has no rules about locks.
//
// docs/openapi.yaml has the paths, parameters and fields, and openapi_test.go compares it with the
// code. Over TCP, / is also the web page (page.go), which changes nothing.
//
// # What it promises
//
//   - The name of a lock or an owner is used exactly as the caller wrote it, byte for
//     byte. Letter case, slashes and special characters are never changed. In a path,
//     the lock's name is everything after /locks/, percent-decoded once. So "a/b" and
//     "a%2Fb" name the same lock, and "a//b" names another. (curl itself shortens
//     "/../" unless it is called with --path-as-is.)
//   - A body is accepted in the forms that people and programs write, if its meaning is
//     clear: in UTF-8, in UTF-16 with a byte order mark, with "requestId" for "request_id" or
//     "7" for 7. Anything else is refused as a whole, and the error names the field or
//     the place and what to write. Examples are unknown and repeated fields, wrong
//     types, and text after the object.
//   - Every refusal has a reason of api.Reason, says what to do next, and says whether
//     the request may have been applied. Package reasons has the HTTP status of each reason.
//     If the outcome is unknown, the status is 504 whatever the reason, except after an
//     internal error, which is 500.
//   - A body may have 64 KiB. The API limits the rest.
//   - If the caller closes the connection, its request ends: the context that the API
//     got is cancelled.
//
// A version is a fencing token: a whole number below 2^53, because every JSON reader keeps such
// numbers exact. A duration needs a unit ("30s"), because a bare number means seconds to some
// programs and milliseconds to others. "expires_at" is for display only. Programs should ignore it,
// and renew at a third of the TTL.
//
// # Over TCP
//
// With [Config.TCP], the Host header of a request must name a loopback host. This stops DNS
// rebinding by web pages. Only the three probes are answered for any host.
//
// Writes are refused unless Config.Writes is set. Even then they must have a JSON Content-Type and
// must not be cross-origin, which stops request forgery (CSRF) by web pages.
//
// Any user of this host can connect over TCP, even a user who may not use the
// application socket.
//
// [Monitoring] serves only /metrics and the probes, for any host.
//
// The package starts no goroutine. Its handlers run on those of net/http.
package httpapi
