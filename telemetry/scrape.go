package telemetry

import (
	"bytes"
	"maps"
	"net/http"
)

// unreadMax is how many finished answers may wait for clients that do not read them.
const unreadMax = 256

// buffered lets next write its whole answer to memory, and sends the answer after next
// has returned. promhttp serves only a few scrapes at once. With buffered, a client
// that does not read its answer does not block other scrapes.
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
		_, _ = w.Write(page.body.Bytes()) // it fails if the client hung up
	})
}

// page is an answer in memory.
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
