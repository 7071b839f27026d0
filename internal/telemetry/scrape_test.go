package telemetry

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// slow is a client that does not read its answer until read is closed.
type slow struct {
	*httptest.ResponseRecorder
	asked chan<- struct{}
	read  <-chan struct{}
}

func (s slow) Write(b []byte) (int, error) {
	s.asked <- struct{}{}
	<-s.read
	return s.ResponseRecorder.Write(b)
}

// Scrapers that do not read their answers do not keep others from the metrics.
func TestScrapersThatDoNotReadHoldUpNobody(t *testing.T) {
	clean(t, nil)
	tel := setUp(t, Config{})
	handler := tel.Handler()
	const clients = 20 // far more than promhttp serves at once
	asked, read := make(chan struct{}), make(chan struct{})
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			// All places may be taken for a moment. Then the client asks again.
			for {
				w := slow{httptest.NewRecorder(), asked, read}
				handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
				if w.Code == http.StatusOK {
					return
				}
			}
		})
	}
	for range clients {
		<-asked
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), acquireTotal) {
		t.Errorf("another scrape: %d %.100s", w.Code, w.Body)
	}
	close(read)
	go func() {
		for range asked { // clients that ask again
		}
	}()
	running.Wait()
	close(asked)
}
