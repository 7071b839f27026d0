package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/page"
)

const (
	// bodyBytesMax is the largest body of a request, and bodyTimeout how long it may
	// take to arrive.
	bodyBytesMax = 64 << 10
	bodyTimeout  = 10 * time.Second
	// answerTimeout is the write timeout of a request, longer than the API's own timeout. An acquire
	// gets its wait time in addition.
	answerTimeout = 30 * time.Second
)

// Config has what a Handler needs. API, Reach, Behind, Starting, Draining and Now are required.
type Config struct {
	// API executes the requests. It gets the request's context. Its errors are gRPC
	// statuses with an ErrorInfo of domain "raftlock".
	API api.RaftLockServer
	// OwnStatus returns what the agent knows without asking another, for /readyz. Started answers
	// /startupz. Neither may block.
	OwnStatus func() *api.StatusResponse
	Started   func() bool
	// Metrics serves /metrics. If it is nil, that path does not exist.
	Metrics http.Handler
	// Now reads the wall clock.
	Now func() time.Time
	// TCP says that requests come over TCP: every user of this host can connect, and so
	// can a web page in a browser.
	TCP bool
	// Writes allows requests over TCP to acquire, renew and release locks.
	Writes bool
	// Latency is for the web page, which is served over TCP only. If it is nil, there is no page.
	Latency func() []Minute
}

// Handler serves the paths of docs/openapi.yaml.
type Handler struct {
	c     Config
	fixed map[string]route
}

// route has the handler of each method at one path.
type route map[string]http.HandlerFunc

// New makes a Handler.
func New(c Config) *Handler {
	h := &Handler{c: c}
	h.fixed = map[string]route{
		"/locks":        {http.MethodGet: h.list},
		"/events":       {http.MethodGet: h.events},
		"/cluster/info": {http.MethodGet: h.info},
		"/healthz":      {http.MethodGet: h.alive},
		"/readyz":       {http.MethodGet: h.ready},
		"/startupz":     {http.MethodGet: h.started},
	}
	if c.Metrics != nil {
		h.fixed["/metrics"] = route{http.MethodGet: c.Metrics.ServeHTTP}
	}
	if c.TCP && c.Latency != nil {
		h.addPage()
	}
	for path, write := range map[string]http.HandlerFunc{"acquire": h.acquire, "renew": h.renew, "release": h.release} {
		// A GET of these paths reads the lock named "acquire", "renew" or "release".
		h.fixed["/locks/"+path] = route{http.MethodPost: h.writes(write), http.MethodGet: h.getLock}
	}
	return h
}

// ServeHTTP implements http.Handler. It looks up each path exactly as it arrived. An
// http.ServeMux would rewrite "a//b" and "a/../b", which are valid names of locks.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	deadlines(w, r)
	path := h.withoutSlash(r.Method, r.URL.EscapedPath())
	at, ok := h.fixed[path]
	pattern := path
	if !ok && strings.HasPrefix(path, "/locks/") {
		at, ok = route{http.MethodGet: h.getLock}, true
		pattern = "/locks/{key}"
	}
	if h.c.TCP && path != "/healthz" && path != "/readyz" && path != "/startupz" && !page.LoopbackHost(r.Host) {
		refuse(w, denied("the Host header must name a loopback host, got "+quoted(r.Host)+": use http://127.0.0.1 or http://localhost"))
		return
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	switch serve := at[method]; {
	case !ok:
		refuse(w, unknownPath(path))
	case serve == nil:
		w.Header().Set("Allow", at.allow())
		text := fmt.Sprintf("method %s is not allowed for this path: use %s", quoted(r.Method), at.allow())
		if strings.HasPrefix(path, "/locks") {
			text += ". To take, renew or release a lock, POST to /locks/acquire, /locks/renew or /locks/release"
		}
		refuse(w, failure{http.StatusMethodNotAllowed, invalid("%s", text)})
	default:
		r.Pattern = method + " " + pattern // the label for metrics, as a ServeMux would set it
		serve(w, r)
	}
}

// withoutSlash removes a slash at the end of a path, unless the slash belongs to the
// name of a lock.
func (h *Handler) withoutSlash(method, path string) string {
	short := strings.TrimSuffix(path, "/")
	if _, ok := h.fixed[short]; ok && (method == http.MethodPost || !strings.HasPrefix(path, "/locks/")) {
		return short
	}
	return path
}

func (t route) allow() string {
	allowed := []string{}
	if t[http.MethodGet] != nil {
		allowed = append(allowed, http.MethodGet, http.MethodHead)
	}
	if t[http.MethodPost] != nil {
		allowed = append(allowed, http.MethodPost)
	}
	return strings.Join(allowed, ", ")
}

// writes wraps the handler of a write. It refuses requests that mayWrite denies or that have a
// query.
func (h *Handler) writes(write http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if no := h.mayWrite(r); no != nil {
			refuse(w, no)
			return
		}
		if r.URL.RawQuery != "" {
			refuse(w, invalid("unexpected query %s: send the fields in the JSON body", quoted(r.URL.RawQuery)))
			return
		}
		write(w, r)
	}
}

// keyOf returns the name of the lock in a path.
func keyOf(r *http.Request) (string, error) {
	rest := strings.TrimPrefix(r.URL.EscapedPath(), "/locks/")
	key, err := url.PathUnescape(rest)
	if err != nil {
		return "", invalid("invalid path: %v; write a percent sign as %%25", err)
	}
	if key == "" {
		return "", invalid("key: is empty; write the lock's name after /locks/, or GET /locks for a list")
	}
	return key, name("key", key)
}

func (h *Handler) acquire(w http.ResponseWriter, r *http.Request) {
	var b acquireBody
	err := decode(w, r, &b)
	if err != nil {
		refuse(w, err)
		return
	}
	ask := b.request()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Duration(ask.GetWaitNanos()) + answerTimeout))
	var a *api.AcquireResponse
	if terms := b.terms(); terms == nil {
		a, err = h.c.API.Acquire(r.Context(), ask)
	} else {
		a, err = h.c.API.Take(r.Context(), &api.TakeRequest{Acquire: ask, Terms: terms})
	}
	answerLock(w, a.GetLock(), err)
}

func (h *Handler) renew(w http.ResponseWriter, r *http.Request) {
	var b holdBody
	if err := decode(w, r, &b); err != nil {
		refuse(w, err)
		return
	}
	a, err := h.c.API.Renew(r.Context(), &api.RenewRequest{Lock: b.Key, Owner: b.Owner, TtlNanos: b.TTL.nanos(), Token: uint64(orZero(b.Version))})
	answerLock(w, a.GetLock(), err)
}

func (h *Handler) release(w http.ResponseWriter, r *http.Request) {
	var b holdBody
	if err := decode(w, r, &b); err != nil {
		refuse(w, err)
		return
	}
	a, err := h.c.API.Release(r.Context(), &api.ReleaseRequest{Lock: b.Key, Owner: b.Owner, Token: uint64(orZero(b.Version))})
	answerLock(w, a.GetLock(), err)
}

// deadlines resets the connection's deadlines for a new request. The read deadline covers only the
// body: net/http keeps reading afterwards to detect a disconnect, and a timeout there would cancel
// the request. Errors are ignored, because only test writers lack deadlines.
func deadlines(w http.ResponseWriter, r *http.Request) {
	c := http.NewResponseController(w)
	_ = c.SetWriteDeadline(time.Now().Add(answerTimeout))
	if r.Body == http.NoBody || r.Body == nil {
		clearReadDeadline(w)
	} else {
		_ = c.SetReadDeadline(time.Now().Add(bodyTimeout))
	}
}

func clearReadDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
}
