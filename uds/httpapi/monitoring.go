package httpapi

import "net/http"

// Monitoring returns a handler for /metrics and the probes alone. It is safe to expose to
// the network: it changes nothing, and no answer names a lock. It does not use c.API.
func Monitoring(c Config) http.Handler {
	h, mux := &Handler{c: c}, http.NewServeMux()
	mux.HandleFunc("GET /healthz", h.alive)
	mux.HandleFunc("GET /readyz", h.ready)
	mux.HandleFunc("GET /startupz", h.started)
	if c.Metrics != nil {
		mux.Handle("GET /metrics", c.Metrics)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "this address serves only GET /metrics, /healthz, /readyz and /startupz", http.StatusNotFound)
	})
	return mux
}
