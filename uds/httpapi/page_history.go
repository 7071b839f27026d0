package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/grpc"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// pastMax is how many changes the page shows: eventsMax in locks.js.
const pastMax = 30

// pagePast is the answer of /page/history: the newest changes first. If they are fewer than pastMax,
// there were no others after Since.
type pagePast struct {
	Since   time.Time    `json:"since"`
	Changes []pastChange `json:"changes"`
}

type pastChange struct {
	change
	Time time.Time `json:"time"`
	// Kept means that the holder had left, and the lock was only kept for its minimum time.
	Kept bool `json:"kept,omitempty"`
}

// pageHistory answers with the last changes up to an event of /events. If there is no history, as
// during an outage, the answer is empty, and the page shows only new changes.
func (h *Handler) pageHistory(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("up_to")
	upTo, err := positionOf(id)
	if err != nil || upTo == nil {
		refuse(w, invalid("up_to: %s is not the id of an event, such as 1042-3", quoted(id)))
		return
	}
	s := &pastStream{ServerStream: &eventStream{ctx: r.Context()}, past: pagePast{Changes: []pastChange{}}}
	_ = h.c.API.Watch(&api.WatchRequest{After: upTo, History: true}, s) // what came before an error is true as far back as it says
	if s.past.Since.IsZero() {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	answer(w, http.StatusOK, s.past)
}

// pastStream collects the answers of a watch that goes back.
type pastStream struct {
	grpc.ServerStream
	past pagePast
}

// errEnough ends the watch as a caller does who hangs up, so that the agent logs no failure.
var errEnough = fmt.Errorf("the page needs no more changes: %w", context.Canceled)

// Send implements grpc.ServerStreamingServer.
func (s *pastStream) Send(r *api.WatchResponse) error {
	if r.SinceUnixNanos == nil { // the position is too old
		return errEnough
	}
	s.past.Since = time.Unix(0, *r.SinceUnixNanos)
	for _, c := range r.Changes {
		kept := c.GetHolder().GetProcess() == api.Process_PROCESS_GONE
		s.past.Changes = append(s.past.Changes, pastChange{changeOf(c), time.Unix(0, c.UnixNanos), kept})
		if len(s.past.Changes) == pastMax {
			return errEnough
		}
	}
	return nil
}
