package httpapi

import (
	"mime"
	"net/http"
	"strings"

	"github.com/raftlock/raftlock/internal/page"
)

// mayWrite refuses a write over TCP if writes are off there, or if a web page could
// have sent it.
func (h *Handler) mayWrite(r *http.Request) error {
	if h.c.TCP && !h.c.Writes {
		return denied("writes over TCP are off: use the agent's Unix socket (curl --unix-socket), or start the agent with --http-writes")
	}
	if !h.typed(r) {
		return failure{http.StatusUnsupportedMediaType, invalid("the Content-Type is %s: send application/json", quoted(r.Header.Get("Content-Type")))}
	}
	if h.c.TCP && page.Foreign(r) {
		return denied("cross-origin requests cannot change locks: send the request without an Origin header")
	}
	return nil
}

// typed reports whether the Content-Type allows the body to be JSON. Over TCP it must
// say so, because a web page can send that type to another origin only if the server
// agrees first. On the Unix socket there are no web pages, and programs send JSON under
// several types: curl calls it a form, others plain text.
func (h *Handler) typed(r *http.Request) bool {
	given := r.Header.Get("Content-Type")
	if given == "" {
		return !h.c.TCP
	}
	kind, _, err := mime.ParseMediaType(given)
	switch {
	case err != nil:
		return false
	case h.c.TCP:
		return kind == "application/json"
	}
	switch kind {
	case "application/json", "text/json", "text/plain", "application/x-www-form-urlencoded", "application/octet-stream":
		return true
	}
	return strings.HasSuffix(kind, "+json")
}
