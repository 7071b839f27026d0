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

// typed reports whether the Content-Type is acceptable for a JSON body. TCP requires
// application/json, which a web page cannot send cross-origin without a CORS preflight. The Unix
// socket also accepts the defaults of common clients, such as curl's form type.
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
