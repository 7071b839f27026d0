package httpapi

import (
	"bufio"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
)

func taken(lock string, token, index uint64) *api.Change {
	c := &api.Change{What: api.Change_WHAT_TAKEN, Lock: lock, Holder: &api.Holder{Owner: "uid:1000", Agent: "n1", Session: []byte{0xab}, Token: token}}
	if index > 0 {
		c.Position = &api.Position{Index: index, Number: 1}
	}
	return c
}

func TestEvents(t *testing.T) {
	permit := taken("b", 8, 43)
	permit.Mode, permit.Holder.Permit = api.Mode_MODE_PERMIT, 2
	freed := taken("a\nb", 7, 44)
	freed.What, freed.Reason = api.Change_WHAT_FREED, api.Reason_REASON_EXPIRED
	f := &fake{stream: []*api.WatchResponse{
		{Changes: []*api.Change{taken("a", 7, 0)}},
		{Position: &api.Position{Index: 42}},
		{Changes: []*api.Change{permit, freed}},
		// The reader was too slow: it has to begin anew.
		{Missed: true},
		{Changes: []*api.Change{taken("c", 9, 0)}},
		{Position: &api.Position{Index: 99, Number: 2}},
	}}
	w := ask(config(f), http.MethodGet, "/events?prefix=a%2F&pattern=*x", "", nil)
	const holder = `"owner":"uid:1000","version":`
	want := strings.Join([]string{
		`data: {"what":"taken","key":"a",` + holder + `7,"agent":"n1","session":"ab"}`,
		"id: 42-0\n" + `data: {"what":"current"}`,
		"id: 43-1\n" + `data: {"what":"taken","key":"b",` + holder + `8,"agent":"n1","session":"ab","permit":2}`,
		"id: 44-1\n" + `data: {"what":"freed","key":"a\nb",` + holder + `7,"agent":"n1","session":"ab","reason":"EXPIRED"}`,
		`data: {"what":"missed"}`,
		`data: {"what":"taken","key":"c",` + holder + `9,"agent":"n1","session":"ab"}`,
		"id: 99-2\n" + `data: {"what":"current"}`,
	}, "\n\n") + "\n\n"
	if got := w.Body.String(); w.Code != http.StatusOK || w.Header().Get("Content-Type") != "text/event-stream" || got != want {
		t.Errorf("%d %v\n%s\nnot\n%s", w.Code, w.Header(), got, want)
	}
	same(t, f.asked, &api.WatchRequest{Prefix: "a/", Pattern: "*x"})
}

// The stream goes on after the event that the reader has seen last. When a browser connects
// again, it repeats the URL, and adds the header.
func TestEventsGoOn(t *testing.T) {
	for _, c := range []struct {
		name, target, header string
		want                 *api.Position
	}{
		{"from the beginning", "/events", "", nil},
		{"a parameter", "/events?after=1042-3", "", &api.Position{Index: 1042, Number: 3}},
		{"a header", "/events", "1042-3", &api.Position{Index: 1042, Number: 3}},
		{"both", "/events?after=1042-3", "2000-1", &api.Position{Index: 2000, Number: 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fake{stream: []*api.WatchResponse{{Position: &api.Position{Index: 1}}}}
			ask(config(f), http.MethodGet, c.target, "", func(r *http.Request) { r.Header.Set("Last-Event-ID", c.header) })
			same(t, f.asked, &api.WatchRequest{After: c.want})
		})
	}
}

func TestEventsRefused(t *testing.T) {
	for _, c := range []struct {
		name, target, header, says string
	}{
		{"no id", "/events?after=x", "", `"x" is not the id of an event, such as 1042-3`},
		{"half an id", "/events?after=1042", "", "is not the id of an event"},
		{"a strange header", "/events", "7-", "is not the id of an event"},
		{"an unknown parameter", "/events?owner=me", "", "the parameters are: prefix, pattern, after"},
		{"nothing selected", "/events?prefix=", "", "has no value"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fake{}
			w := ask(config(f), http.MethodGet, c.target, "", func(r *http.Request) { r.Header.Set("Last-Event-ID", c.header) })
			if p := told(t, w); w.Code != http.StatusBadRequest || !strings.Contains(p.Message, c.says) || f.asked != nil {
				t.Errorf("%d %+v, asked %v", w.Code, p, f.asked)
			}
		})
	}
	f := &fake{err: local(14, api.Reason_REASON_NO_LEADER, "no leader")}
	if p := told(t, ask(config(f), http.MethodGet, "/events", "", nil)); p.Reason != "NO_LEADER" {
		t.Errorf("%+v", p)
	}
	// After the first event, an error can only end the stream. The reader then connects again.
	f = &fake{stream: []*api.WatchResponse{{Position: &api.Position{Index: 1}}}, err: errors.New("broken")}
	if w := ask(config(f), http.MethodGet, "/events", "", nil); w.Code != http.StatusOK || w.Body.String() != "id: 1-0\ndata: {\"what\":\"current\"}\n\n" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	// An answer to HEAD has no body, so it must end without events.
	f = &fake{}
	if w := ask(config(f), http.MethodHead, "/events", "", nil); w.Code != http.StatusOK || w.Header().Get("Content-Type") != "text/event-stream" || f.asked != nil {
		t.Errorf("%d %v, asked %v", w.Code, w.Header(), f.asked)
	}
}

// An EventSource gives up at any status but 200. So it gets an error that passes as an event, with
// a time to connect again. Other callers get the status, and so does everybody if the error is final.
func TestEventSourceIsToldToRetry(t *testing.T) {
	eventSource := func(r *http.Request) {
		r.Header.Set("Accept", "text/event-stream")
		r.Header.Set("Last-Event-ID", "7-1")
	}
	for _, c := range []struct {
		code   codes.Code
		why    api.Reason
		status int
		passes bool
	}{
		{codes.Unavailable, api.Reason_REASON_NO_QUORUM, 503, true},
		{codes.Unavailable, api.Reason_REASON_NO_LEADER, 503, true},
		{codes.ResourceExhausted, api.Reason_REASON_RATE_LIMITED, 429, true},
		{codes.ResourceExhausted, api.Reason_REASON_QUEUE_FULL, 429, true},
		{codes.DeadlineExceeded, api.Reason_REASON_CANCELLED, 504, true},
		{codes.PermissionDenied, api.Reason_REASON_DENIED, 403, false},
		{codes.InvalidArgument, api.Reason_REASON_INVALID, 400, false},
		{codes.Unimplemented, api.Reason_REASON_UNSUPPORTED, 501, false},
	} {
		name := reasons.Name(c.why)
		t.Run(name, func(t *testing.T) {
			f := &fake{err: local(c.code, c.why, "not now")}
			if w := ask(config(f), http.MethodGet, "/events", "", nil); w.Code != c.status || told(t, w).Reason != name {
				t.Errorf("curl gets %d %s", w.Code, w.Body)
			}
			w := ask(config(f), http.MethodGet, "/events", "", eventSource)
			if !c.passes {
				if w.Code != c.status || told(t, w).Reason != name {
					t.Errorf("an EventSource gets %d %s", w.Code, w.Body)
				}
				return
			}
			want := "retry: 1000\nevent: refused\nid: 7-1\n" +
				`data: {"what":"refused","success":false,"error":{"reason":"` + name + `","message":"not now","applied":"no"}}` + "\n\n"
			if w.Code != http.StatusOK || w.Header().Get("Content-Type") != "text/event-stream" || w.Body.String() != want {
				t.Errorf("an EventSource gets %d %v\n%s", w.Code, w.Header(), w.Body)
			}
		})
	}
}

// watchedOn is an API whose watch has one event, and then none until the reader hangs up.
type watchedOn struct {
	fake
	over chan struct{}
}

func (f *watchedOn) Watch(_ *api.WatchRequest, to api.RaftLock_WatchServer) error {
	defer close(f.over)
	if err := to.Send(&api.WatchResponse{Position: &api.Position{Index: 1}}); err != nil {
		return err
	}
	<-to.Context().Done()
	return nil
}

// Each event is sent at once, and the watch ends when the reader hangs up.
func TestEventsAsTheyHappen(t *testing.T) {
	f := &watchedOn{over: make(chan struct{})}
	c := config(&f.fake)
	c.API = f
	server := httptest.NewServer(New(c))
	defer server.Close()
	answer, err := server.Client().Get(server.URL + "/events")
	if err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(answer.Body).ReadString('\n'); err != nil || line != "id: 1-0\n" {
		t.Errorf("%q, %v", line, err)
	}
	_ = answer.Body.Close()
	<-f.over
}

// queuedWatch fails after a long wait for its turn.
type queuedWatch struct{ *fake }

func (f queuedWatch) Watch(*api.WatchRequest, grpc.ServerStreamingServer[api.WatchResponse]) error {
	time.Sleep(2 * answerTimeout)
	return local(codes.Unavailable, api.Reason_REASON_NO_LEADER, "no leader")
}

func TestLateErrorOfAWatchArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config(nil)
		c.API = queuedWatch{}
		server := httptest.NewTestServer(t, New(c))
		r, err := server.Client().Get("http://localhost/events")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusServiceUnavailable {
			t.Error(r.Status)
		}
	})
}
