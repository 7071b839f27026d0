package telemetry

import (
	"bytes"
	"maps"
	"net/http"
)

// unreadMax limits the buffered responses that are waiting for slow clients.
const unreadMax = 256

// buffered collects next's whole response in memory before sending it. promhttp allows
// only a few concurrent scrapes, so a client that does not read would otherwise block the
// others.
func buffered(next http.Handler) http.Handler {
	unread := make(chan struct{}, unreadMax)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case unread <- struct{}{}:
			defer func() { <-unread }()
		default:
			http.Error(w, "too many clients do not read their metrics: try again later", http.StatusServiceUnavailable)
			return
		}
		page := &page{header: make(http.Header), status: http.StatusOK}
		next.ServeHTTP(page, r)
		maps.Copy(w.Header(), page.header)
		w.WriteHeader(page.status)
		_, _ = w.Write(page.body.Bytes()) // Write fails only if the client is gone
	})
}

// page is an HTTP response buffered in memory.
type page struct {
	header http.Header
	status int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter, as the methods below do.
func (p *page) Header() http.Header { return p.header }

// WriteHeader keeps the status.
func (p *page) WriteHeader(status int) { p.status = status }

// Write keeps a part of the body.
func (p *page) Write(b []byte) (int, error) { return p.body.Write(b) }
