package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/grpc"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

const (
	// pastMax is how many changes the page shows.
	pastMax = 30
	// lockPastMax is how many changes of one lock it reads, for the times and revocations of its holds.
	lockPastMax = 1000
)

// pagePast is the answer of /page/history: the newest changes first. Unless it is Full, there were no
// others after Since.
type pagePast struct {
	Since   time.Time    `json:"since"`
	Full    bool         `json:"full,omitempty"`
	Changes []pastChange `json:"changes"`
}

type pastChange struct {
	change
	// Time is absent if the leader does not know it.
	Time time.Time `json:"time,omitzero"`
	// Kept means that the holder had left, and the lock was only kept for its minimum time.
	Kept bool `json:"kept,omitempty"`
}

// pageHistory answers with the last changes up to an event of /events: of one lock, or else of all.
func (h *Handler) pageHistory(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("up_to")
	upTo, err := positionOf(id)
	if err != nil || upTo == nil {
		refuse(w, invalid("up_to: %s is not the id of an event, such as 1042-3", quoted(id)))
		return
	}
	s := &pastStream{ServerStream: &eventStream{ctx: r.Context()}, limit: pastMax, past: pagePast{Since: h.c.Now(), Changes: []pastChange{}}}
	if s.lock = r.URL.Query().Get("lock"); s.lock != "" {
		s.limit = lockPastMax
	}
	if err := h.c.API.Watch(&api.WatchRequest{Prefix: s.lock, After: upTo, History: true}, s); err != nil && !s.enough {
		refuse(w, err)
		return
	}
	answer(w, http.StatusOK, s.past)
}

// pastStream collects the answers of a watch that goes back.
type pastStream struct {
	grpc.ServerStream
	lock   string // empty: all locks
	limit  int
	past   pagePast
	enough bool // Send has ended the watch
}

// errEnough ends the watch as a caller does who hangs up, so that the agent logs no failure.
var errEnough = fmt.Errorf("the page needs no more changes: %w", context.Canceled)

// Send implements grpc.ServerStreamingServer.
func (s *pastStream) Send(r *api.WatchResponse) error {
	if since := r.GetSinceUnixNanos(); since != 0 {
		s.past.Since = time.Unix(0, since)
	}
	for _, c := range r.Changes {
		if len(s.past.Changes) == s.limit || s.lock != "" && c.Lock != s.lock {
			continue
		}
		past := pastChange{change: changeOf(c), Kept: c.GetHolder().GetProcess() == api.Process_PROCESS_GONE}
		if c.UnixNanos != 0 {
			past.Time = time.Unix(0, c.UnixNanos)
		}
		s.past.Changes = append(s.past.Changes, past)
	}
	s.past.Full = len(s.past.Changes) == s.limit
	if s.enough = s.past.Full || r.Missed; s.enough { // after Missed, the changes would not lead up to the event
		return errEnough
	}
	return nil
}
