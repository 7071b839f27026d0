package httpapi

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// change is a change of a lock, as the data of an event.
type change struct {
	What    string `json:"what"`
	Key     string `json:"key,omitempty"`
	Owner   string `json:"owner,omitempty"`
	Version uint64 `json:"version,omitempty"`
	Agent   string `json:"agent,omitempty"`
	Session string `json:"session,omitempty"`
	Shared  bool   `json:"shared,omitempty"`
	Permit  *int   `json:"permit,omitempty"`
	Reason  string `json:"reason,omitempty"`
	PID     int32  `json:"pid,omitempty"`
	Command string `json:"command,omitempty"`
}

// events sends the changes of locks as server-sent events, until the caller disconnects. A browser
// that reconnects sends the id of its last event, and the stream resumes after it.
func (h *Handler) events(w http.ResponseWriter, r *http.Request) {
	q := &api.WatchRequest{}
	last := ""
	if err := parameters(r, func(name, value string) error {
		switch name {
		case "prefix":
			q.Prefix = value
		case "pattern":
			q.Pattern = value
		case "after":
			last = value
		default:
			return unknownParameter(name, "prefix, pattern, after")
		}
		return nil
	}); err != nil {
		refuse(w, err)
		return
	}
	// Last-Event-ID overrides "after", because a reconnecting browser reuses the original URL.
	if resumed := r.Header.Get("Last-Event-Id"); resumed != "" {
		last = resumed
	}
	var err error
	if q.After, err = positionOf(last); err != nil {
		refuse(w, err)
		return
	}
	s := &eventStream{w: w, ctx: r.Context()}
	if r.Method == http.MethodHead {
		s.begin() // HEAD has no body, so send the header and start no watch
		return
	}
	if err = h.c.API.Watch(q, s); err == nil || s.begun {
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout)) // the watch may have waited long for its turn
	if code, p, later := explain(err); temporary(code) && acceptsEvents(r) {
		count(w, p)
		s.retry(p, later, q.After)
		return
	}
	refuse(w, err)
}

// temporary reports whether a request that was answered with this status can succeed later.
func temporary(code int) bool {
	return code == http.StatusTooManyRequests || code == http.StatusServiceUnavailable || code == http.StatusGatewayTimeout
}

// acceptsEvents reports whether the Accept header lists text/event-stream, as a browser's
// EventSource sends it. Such callers get temporary errors as events, because an EventSource never
// reconnects after a status other than 200. Others, such as curl --fail, need the error status.
func acceptsEvents(r *http.Request) bool {
	return strings.Contains(strings.ToLower(strings.Join(r.Header.Values("Accept"), ",")), "text/event-stream")
}

// positionOf reads the id of an event, such as "1042-3".
func positionOf(id string) (*api.Position, error) {
	if id == "" {
		return nil, nil
	}
	index, number, _ := strings.Cut(id, "-")
	i, err := strconv.ParseUint(index, 10, 64)
	n, err2 := strconv.ParseUint(number, 10, 64)
	if err != nil || err2 != nil {
		return nil, invalid("%s is not the id of an event, such as 1042-3: give one in after or Last-Event-ID, or leave both out to begin with what is held now", quoted(id))
	}
	return &api.Position{Index: i, Number: n}, nil
}

// eventStream writes the answers of a watch as events. It implements the gRPC server stream that
// API.Watch writes to.
type eventStream struct {
	w     http.ResponseWriter
	ctx   context.Context
	begun bool
}

// begin sends the header of the answer.
func (s *eventStream) begin() {
	s.begun = true
	s.w.Header().Set("Content-Type", "text/event-stream")
	s.w.Header().Set("Cache-Control", "no-store")
	s.w.Header().Set("X-Content-Type-Options", "nosniff")
	s.w.WriteHeader(http.StatusOK)
}

// retry sends the error as a "refused" event, which onmessage does not receive, and tells the
// EventSource when to reconnect. The event repeats the caller's position as its id, because an
// event without an id may reset Last-Event-ID.
func (s *eventStream) retry(p problem, later time.Duration, at *api.Position) {
	s.begin()
	_, _ = fmt.Fprintf(s.w, "retry: %d\nevent: refused\n", max(later, retryAfter).Milliseconds())
	_ = s.event(struct {
		What string `json:"what"`
		errorBody
	}{"refused", errorBody{Error: p}}, at) // it fails only if the caller hung up
}

// Send implements grpc.ServerStreamingServer.
func (s *eventStream) Send(answer *api.WatchResponse) error {
	control := http.NewResponseController(s.w)
	if !s.begun {
		s.begin()
	}
	_ = control.SetWriteDeadline(time.Now().Add(answerTimeout))
	if answer.GetMissed() {
		if err := s.event(change{What: "missed"}, nil); err != nil {
			return err
		}
	}
	for _, c := range answer.GetChanges() {
		if err := s.event(changeOf(c), c.GetPosition()); err != nil {
			return err
		}
	}
	if answer.GetPosition() != nil {
		if err := s.event(change{What: "current"}, answer.GetPosition()); err != nil {
			return err
		}
	}
	return control.Flush()
}

func (s *eventStream) event(body any, at *api.Position) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	id := ""
	if at != nil {
		id = fmt.Sprintf("id: %d-%d\n", at.Index, at.Number)
	}
	_, err = fmt.Fprintf(s.w, "%sdata: %s\n\n", id, data)
	return err
}

func changeOf(c *api.Change) change {
	h := c.GetHolder()
	out := change{
		What: strings.ToLower(strings.TrimPrefix(c.GetWhat().String(), "WHAT_")), Key: c.GetLock(), Owner: h.GetOwner(), Version: h.GetToken(),
		Agent: h.GetAgent(), Session: hex.EncodeToString(h.GetSession()), Shared: c.GetMode() == api.Mode_MODE_SHARED,
		Permit: permitOf(c.GetMode(), h.GetPermit()), PID: h.GetPid(), Command: h.GetCommand(),
	}
	if c.GetReason() != api.Reason_REASON_UNSPECIFIED {
		out.Reason = strings.TrimPrefix(c.GetReason().String(), "REASON_")
	}
	return out
}

// permitOf returns the number of a permit, or nil if the lock has none.
func permitOf(mode api.Mode, permit uint32) *int {
	if mode != api.Mode_MODE_PERMIT {
		return nil
	}
	return new(int(permit))
}

// The rest of grpc.ServerStream. The API uses only Context.

func (s *eventStream) Context() context.Context     { return s.ctx }
func (s *eventStream) SetHeader(metadata.MD) error  { return nil }
func (s *eventStream) SendHeader(metadata.MD) error { return nil }
func (s *eventStream) SetTrailer(metadata.MD)       {}
func (s *eventStream) SendMsg(m any) error          { return s.Send(m.(*api.WatchResponse)) }
func (s *eventStream) RecvMsg(any) error            { return context.Canceled }

var _ grpc.ServerStreamingServer[api.WatchResponse] = (*eventStream)(nil)
