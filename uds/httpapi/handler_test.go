package httpapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/finding/report"
)

var heldLock = &api.PlainLock{
	Lock: "jobs/nightly", Owner: "me", Token: 1<<53 - 1, TtlNanos: uint64(30 * time.Second), DeadlineNanos: 1,
	ExpiresUnixNanos: noon.Add(29400 * time.Millisecond).UnixNano(),
}

const heldJSON = `{"success":true,"lock":{"key":"jobs/nightly","owner":"me","ttl":"30s","expires_at":"2030-01-02T12:00:29.400Z","version":9007199254740991}}`

func TestWrites(t *testing.T) {
	seconds := func(n int) *uint64 { return proto.Uint64(uint64(n) * uint64(time.Second)) }
	for _, c := range []struct {
		name, path, body string
		answer           proto.Message
		asked            proto.Message
		json             string
	}{
		{"acquire", "/locks/acquire", `{"key":"jobs/nightly","owner":"me","ttl":"30s"}`,
			&api.AcquireResponse{Lock: heldLock},
			&api.AcquireRequest{Lock: "jobs/nightly", Owner: "me", TtlNanos: seconds(30)}, heldJSON},
		{"acquire with everything", "/locks/acquire",
			`{"key":"k","owner":"o","ttl":"1m","wait":"5s","priority":-2,"metadata":{"a":"1","b":""},"request_id":"r"}`,
			&api.AcquireResponse{Lock: heldLock},
			&api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: seconds(60), WaitNanos: seconds(5), Priority: -2,
				Metadata: map[string]string{"a": "1", "b": ""}, RequestId: "r"}, heldJSON},
		{"not to wait is a value", "/locks/acquire", `{"key":"k","owner":"o","ttl":"200ms","wait":"0s"}`,
			&api.AcquireResponse{Lock: heldLock},
			&api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: proto.Uint64(2e8), WaitNanos: proto.Uint64(0)}, heldJSON},
		{"names to the byte", "/locks/acquire", `{"key":"a/../b//\u00e9\ud83d\ude00","owner":" o ","ttl":"24h"}`,
			&api.AcquireResponse{Lock: heldLock},
			&api.AcquireRequest{Lock: "a/../b//\u00e9\U0001f600", Owner: " o ", TtlNanos: seconds(86400)}, heldJSON},
		{"a shared lock", "/locks/acquire", `{"key":"k","owner":"o","ttl":"30s","shared":true,"permits":null}`,
			&api.AcquireResponse{Lock: &api.PlainLock{Lock: "k", Owner: "o", Token: 7, TtlNanos: 3e10, Mode: api.Mode_MODE_SHARED}},
			&api.TakeRequest{Acquire: &api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: seconds(30)}, Terms: &api.Terms{Mode: api.Mode_MODE_SHARED}},
			`{"success":true,"lock":{"key":"k","owner":"o","ttl":"30s","version":7,"shared":true}}`},
		{"a permit, for a minimum time", "/locks/acquire", `{"key":"k","owner":"o","ttl":"30s","shared":false,"permits":"3","holdAtLeast":"5m"}`,
			&api.AcquireResponse{Lock: &api.PlainLock{Lock: "k", Owner: "o", Token: 7, TtlNanos: 3e10, Mode: api.Mode_MODE_PERMIT}},
			&api.TakeRequest{Acquire: &api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: seconds(30)},
				Terms: &api.Terms{Mode: api.Mode_MODE_PERMIT, Permits: 3, LeastNanos: *seconds(300)}},
			`{"success":true,"lock":{"key":"k","owner":"o","ttl":"30s","version":7,"permit":0}}`},
		{"a minimum time alone", "/locks/acquire", `{"key":"k","owner":"o","ttl":"30s","hold_at_least":"5m"}`,
			&api.AcquireResponse{Lock: heldLock},
			&api.TakeRequest{Acquire: &api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: seconds(30)}, Terms: &api.Terms{LeastNanos: *seconds(300)}}, heldJSON},
		{"terms that contradict each other are for the API to refuse", "/locks/acquire", `{"key":"k","owner":"o","ttl":"30s","shared":true,"permits":5000,"hold_at_least":"5m"}`,
			&api.AcquireResponse{Lock: heldLock},
			&api.TakeRequest{Acquire: &api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: seconds(30)},
				Terms: &api.Terms{Mode: api.Mode_MODE_SHARED, Permits: 5000, LeastNanos: *seconds(300)}}, heldJSON},
		// An agent that does not know the new kinds yet still gets a request that it knows.
		{"an ordinary lock, said at length", "/locks/acquire", `{"key":"k","owner":"o","ttl":"30s","shared":false,"hold_at_least":"0s"}`,
			&api.AcquireResponse{Lock: heldLock}, &api.AcquireRequest{Lock: "k", Owner: "o", TtlNanos: seconds(30)}, heldJSON},
		{"renew", "/locks/renew", `{"key":"k","owner":"o","ttl":"30s","version":7}`,
			&api.RenewResponse{Lock: heldLock},
			&api.RenewRequest{Lock: "k", Owner: "o", TtlNanos: seconds(30), Token: 7}, heldJSON},
		{"renew with the TTL it has", "/locks/renew", `{"key":"k","owner":"o"}`,
			&api.RenewResponse{Lock: heldLock}, &api.RenewRequest{Lock: "k", Owner: "o"}, heldJSON},
		{"release", "/locks/release", `{"key":"k","owner":"o","version":9007199254740991}`,
			&api.ReleaseResponse{Lock: &api.PlainLock{Lock: "k", Owner: "o", Token: 7, TtlNanos: 15e8}},
			&api.ReleaseRequest{Lock: "k", Owner: "o", Token: 1<<53 - 1},
			`{"success":true,"lock":{"key":"k","owner":"o","ttl":"1.5s","version":7}}`},
		{"release with acquire's body", "/locks/release", `{"key":"k","owner":"o","ttl":"30s"}`,
			&api.ReleaseResponse{Lock: &api.PlainLock{Lock: "k", Owner: "o", Token: 7, TtlNanos: 3e10}},
			&api.ReleaseRequest{Lock: "k", Owner: "o"},
			`{"success":true,"lock":{"key":"k","owner":"o","ttl":"30s","version":7}}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fake{answer: c.answer}
			w := ask(config(f), http.MethodPost, c.path, c.body, nil)
			mustJSON(t, w, c.json)
			same(t, f.asked, c.asked)
		})
	}
}

func TestGet(t *testing.T) {
	held := &api.GetResponse{Index: 9, Lock: &api.LockInfo{
		Name: "a", Held: true, Holder: &api.Holder{Owner: "me", Agent: "", Token: 7}, Waiters: 2,
		TtlNanos: uint64(30 * time.Second), LeaseLeftNanos: proto.Uint64(uint64(12345678 * time.Microsecond)),
		Metadata: map[string]string{"host": "<db1>"},
	}}
	const heldJSON = `{"success":true,"lock":{"key":"a","owner":"me","ttl":"30s","expires_at":"2030-01-02T12:00:12.345Z","version":7,` +
		`"lease_left":"12.346s","waiters":2,"revoked":false,"metadata":{"host":"<db1>"}},"stale":false,"index":9}`
	for target, key := range map[string]string{
		"/locks/a":                "a",
		"/locks/a/b":              "a/b",
		"/locks/a%2Fb":            "a/b",
		"/locks/a//b/":            "a//b/",
		"/locks//":                "/",
		"/locks/a/../b":           "a/../b",
		"/locks/./":               "./",
		"/locks/%2e%2e/x":         "../x",
		"/locks/50%25%3F%23":      "50%?#",
		"/locks/a+b%20c":          "a+b c",
		"/locks/acquire":          "acquire",
		"/locks/release":          "release",
		"/locks/%C3%A9":           "é",
		"/locks/a?stale=false":    "a",
		"/locks/%252F":            "%2F",
		"/locks/a:b;c=d,e@f&g=$!": "a:b;c=d,e@f&g=$!",
	} {
		t.Run(target, func(t *testing.T) {
			f := &fake{answer: held}
			mustJSON(t, ask(config(f), http.MethodGet, target, "", nil), heldJSON)
			same(t, f.asked, &api.GetRequest{Lock: key})
		})
	}
	f := &fake{answer: held}
	ask(config(f), http.MethodGet, "/locks/a?stale=true", "", nil)
	same(t, f.asked, &api.GetRequest{Lock: "a", Stale: true})

	f.answer = &api.GetResponse{Lock: &api.LockInfo{Name: "a"}}
	w := ask(config(f), http.MethodGet, "/locks/a", "", nil)
	if p := told(t, w); w.Code != http.StatusNotFound || p.Reason != "NOT_FOUND" {
		t.Errorf("a free lock: %d %+v", w.Code, p)
	}
}

func TestList(t *testing.T) {
	f := &fake{answer: &api.ListResponse{Next: "b", Index: 3, Locks: []*api.LockInfo{{
		Name: "b", Held: true, Holder: &api.Holder{Owner: "uid:1000", Agent: "agent1", Token: 8, Session: []byte{0xab, 0xcd}}, TtlNanos: 1e10,
	}}}}
	w := ask(config(f), http.MethodGet, "/locks?prefix=a%2F&pattern=*x&owner=o&contested=true&metadata.k=v&metadata.empty=&after=a&limit=10&stale=true", "", nil)
	mustJSON(t, w, `{"success":true,"locks":[{"key":"b","owner":"uid:1000","ttl":"10s","version":8,"agent":"agent1","session":"abcd",`+
		`"waiters":0,"revoked":false,"metadata":{}}],"next":"b","stale":false,"index":3}`)
	same(t, f.asked, &api.ListRequest{
		Prefix: "a/", Pattern: "*x", Owner: "o", Contested: true, After: "a", Limit: 10, Stale: true,
		Metadata: map[string]string{"k": "v", "empty": ""},
	})
	f.answer = &api.ListResponse{}
	mustJSON(t, ask(config(f), http.MethodGet, "/locks", "", nil), `{"success":true,"locks":[],"stale":false,"index":0}`)
	ask(config(f), http.MethodGet, "/locks?held=true&people=true&expiring=1m30s", "", nil)
	same(t, f.asked, &api.ListRequest{Held: true, People: true, ExpiringNanos: 90e9})
}

// With people=true, a read tells who holds a lock and who waits for it.
func TestPeople(t *testing.T) {
	lock := &api.LockInfo{Name: "a", Held: true, Holder: &api.Holder{Owner: "o", Token: 7}, TtlNanos: 1e10, Waiters: 2,
		HeldBy: []*api.Holder{{Owner: "o", Token: 7, Process: api.Process_PROCESS_RUNNING, LeaseLeftNanos: proto.Uint64(9e9), HeldNanos: 60e9, HeldAtLeastNanos: 50e9, Pid: 4, WaitsFor: "b", WaitsForOwner: "p"}},
		Queue: []*api.Waiter{{Owner: "p", Agent: "n1", Session: []byte{0xab}, Priority: 3, ExpectedWaitNanos: 40e9, Pid: 5, Command: "pay"},
			{Owner: "q", Mode: api.Mode_MODE_SHARED}}}
	f := &fake{answer: &api.GetResponse{Lock: lock, Index: 3}}
	mustJSON(t, ask(config(f), http.MethodGet, "/locks/a?people=true", "", nil), `{"success":true,"lock":{"key":"a","owner":"o","ttl":"10s","version":7,`+
		`"waiters":2,"revoked":false,"metadata":{},"holders":[{"owner":"o","version":7,"process":"running","lease_left":"9s","held_for":"60s","held_at_least":"50s","pid":4,"waits_for":"b","waits_for_owner":"p"}],`+
		`"queue":[{"owner":"p","agent":"n1","session":"ab","priority":3,"expected_wait":"40s","pid":5,"command":"pay"},{"owner":"q","priority":0,"shared":true}]},"stale":false,"index":3}`)
	same(t, f.asked, &api.GetRequest{Lock: "a", People: true})
}

func TestOtherPaths(t *testing.T) {
	f := &fake{answer: &api.StatusResponse{
		ClusterId: "c", LeaderId: "s1", LeaderName: "a1", Term: 4, QuorumSize: 2, HasQuorum: true,
		Nodes: []*api.Node{
			{Name: "a1", ServerId: "s1", Address: "1.2.3.4:5", Role: api.Node_ROLE_VOTER, Leader: true, Alive: true},
			{Name: "a2", ServerId: "s2", Role: api.Node_ROLE_FORWARDER},
		},
	}}
	c := config(f)
	mustJSON(t, ask(c, http.MethodGet, "/cluster/info", "", nil), `{"cluster_id":"c","leader_id":"s1","leader":"a1","term":4,"quorum_size":2,"has_quorum":true,`+
		`"nodes":[{"id":"s1","name":"a1","address":"1.2.3.4:5","state":"leader","alive":true},{"id":"s2","name":"a2","address":"","state":"forwarder","alive":false}]}`)
	mustJSON(t, ask(c, http.MethodGet, "/healthz", "", nil), `{"status":"alive"}`)
	mustJSON(t, ask(c, http.MethodGet, "/readyz", "", nil), `{"status":"ready"}`)
	mustJSON(t, ask(c, http.MethodHead, "/readyz", "", nil), `{"status":"ready"}`) // a real server removes the body of an answer to HEAD
	mustJSON(t, ask(c, http.MethodGet, "/metrics", "", nil), `metrics`)
	mustJSON(t, ask(c, http.MethodGet, "/startupz", "", nil), `{"status":"started"}`)
	own := c.OwnStatus()
	c.OwnStatus = func() *api.StatusResponse { return own }
	report.Add(own, finding.AwaitsLeader.Worded("waiting"))
	if w := ask(c, http.MethodGet, "/readyz", "", nil); w.Code != http.StatusServiceUnavailable || strings.TrimSpace(w.Body.String()) != `{"status":"starting","detail":"waiting"}` {
		t.Errorf("an agent that starts: %d %s", w.Code, w.Body)
	}
	own.Draining = true
	if w := ask(c, http.MethodGet, "/readyz", "", nil); w.Code != http.StatusServiceUnavailable || strings.TrimSpace(w.Body.String()) != `{"status":"draining"}` {
		t.Errorf("an agent that is drained: %d %s", w.Code, w.Body)
	}
	own.Behind = 4711
	w := ask(c, http.MethodGet, "/readyz", "", nil)
	if w.Code != http.StatusServiceUnavailable || strings.TrimSpace(w.Body.String()) != `{"status":"catching up","behind":4711}` {
		t.Errorf("a voter that catches up: %d %s", w.Code, w.Body)
	}
	own.Draining, own.Findings = false, nil
	report.Add(own, finding.Detour.New(finding.Values{"leader": "n1", "address": "n1:7950"}))
	onDetour := `{"status":"not ready","reason":"NO_LEADER","detail":"no direct path to the leader n1 at n1:7950"}`
	if w := ask(c, http.MethodGet, "/readyz", "", nil); w.Code != http.StatusServiceUnavailable || strings.TrimSpace(w.Body.String()) != onDetour {
		t.Errorf("a voter on a detour: %d %s", w.Code, w.Body)
	}
	own.Reach = api.Reason_REASON_NO_QUORUM
	if w := ask(c, http.MethodGet, "/readyz", "", nil); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "NO_QUORUM") {
		t.Errorf("not ready: %d %s", w.Code, w.Body)
	}
	mustJSON(t, ask(c, http.MethodGet, "/startupz", "", nil), `{"status":"started"}`)
	c.Started = func() bool { return false }
	if w := ask(c, http.MethodGet, "/startupz", "", nil); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "NO_QUORUM") {
		t.Errorf("never ready: %d %s", w.Code, w.Body)
	}
	places := told(t, ask(c, http.MethodGet, "/", "", nil)).Message
	for path := range New(c).fixed {
		if !strings.Contains(places, path) {
			t.Errorf("%q lacks %s", places, path)
		}
	}
	c.Metrics = nil
	for _, target := range []string{"/metrics", "/", "/lock", "/locks2", "/cluster", "/healthz/x", "/Locks"} {
		w := ask(c, http.MethodGet, target, "", nil)
		if p := told(t, w); w.Code != http.StatusNotFound || !strings.Contains(p.Message, "/locks/acquire") {
			t.Errorf("%s: %d %+v", target, w.Code, p)
		}
	}
}

func TestFindingsOverTCPNameNoLockOrUser(t *testing.T) {
	c := config(&fake{answer: &api.StatusResponse{Findings: finding.List{
		finding.TenantsLeftovers.New(finding.Values{"tenant": "shop", "count": 1, "lock": "bank/secret"}), finding.DiskHangs.New(finding.Values{"agent": "n1"}), finding.KeptLocks.New(finding.Values{"size": "1 MiB", "room": "2 MiB", "user": "uid:7", "count": 3}),
	}}})
	for _, c.TCP = range []bool{true, false} {
		body := ask(c, http.MethodGet, "http://localhost/cluster/info", "", nil).Body.String()
		if !strings.Contains(body, finding.DiskHangs.Code) || strings.Contains(body, "bank/secret") == c.TCP || strings.Contains(body, "uid:7") == c.TCP {
			t.Errorf("TCP is %v: %s", c.TCP, body)
		}
	}
}

func TestMethods(t *testing.T) {
	for _, c := range []struct{ method, target, allow string }{
		{http.MethodPost, "/locks/x", "GET, HEAD"},
		{http.MethodPost, "/locks", "GET, HEAD"},
		{http.MethodPut, "/locks/acquire", "GET, HEAD, POST"},
		{http.MethodDelete, "/locks/x", "GET, HEAD"},
		{http.MethodOptions, "/locks/acquire", "GET, HEAD, POST"},
		{http.MethodPost, "/cluster/info", "GET, HEAD"},
		{http.MethodPost, "/healthz", "GET, HEAD"},
	} {
		f := &fake{}
		w := ask(config(f), c.method, c.target, "", nil)
		if p := told(t, w); w.Code != http.StatusMethodNotAllowed || w.Header().Get("Allow") != c.allow || p.Reason != "INVALID" || f.asked != nil {
			t.Errorf("%s %s: %d, Allow %q, %+v", c.method, c.target, w.Code, w.Header().Get("Allow"), p)
		}
	}
}

// connect serves an API on virtual time, and returns the client's end of a connection. The server has
// short deadlines.
func connect(t *testing.T, f api.RaftLockServer) net.Conn {
	near, far := net.Pipe()
	l := &oneConnection{far: make(chan net.Conn, 1)}
	l.far <- far
	s := &http.Server{
		Handler:     New(Config{API: f, Now: time.Now}),
		ReadTimeout: 50 * time.Millisecond, WriteTimeout: 50 * time.Millisecond, IdleTimeout: time.Minute,
	}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() {
		_ = near.Close()
		_ = s.Close()
	})
	return near
}

// oneConnection is a listener that has one connection to accept.
type oneConnection struct {
	net.Listener
	far  chan net.Conn
	once sync.Once
}

func (l *oneConnection) Accept() (net.Conn, error) {
	if c, ok := <-l.far; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *oneConnection) Close() error {
	l.once.Do(func() { close(l.far) })
	return nil
}

func sendAcquire(t *testing.T, conn net.Conn) {
	t.Helper()
	const body = `{"key":"k","owner":"o","ttl":"30s","wait":"1h"}`
	if _, err := fmt.Fprintf(conn, "POST /locks/acquire HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body); err != nil {
		t.Fatal(err)
	}
}

// If the client closes the connection, its request ends. The server's deadlines do not
// end it.
func TestHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &waiting{entered: make(chan context.Context, 1), release: make(chan struct{})}
		conn := connect(t, f)
		sendAcquire(t, conn)
		ctx := <-f.entered
		time.Sleep(time.Hour)
		if ctx.Err() != nil {
			t.Fatal("the server's deadline ended the wait")
		}
		_ = conn.Close()
		synctest.Wait()
		if ctx.Err() == nil {
			t.Fatal("who hung up goes on waiting")
		}
	})
}

// waiting is an API whose Acquire waits until release is closed.
type waiting struct {
	api.UnimplementedRaftLockServer
	entered chan context.Context
	release chan struct{}
}

func (f *waiting) Acquire(ctx context.Context, _ *api.AcquireRequest) (*api.AcquireResponse, error) {
	f.entered <- ctx
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-f.release:
		return &api.AcquireResponse{Lock: heldLock}, nil
	}
}

// The deadlines of one request must not cut off a late answer after a long wait, nor
// the next request on the same connection.
func TestConnectionIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &waiting{entered: make(chan context.Context, 1), release: make(chan struct{})}
		conn := connect(t, f)
		answers := bufio.NewReader(conn)
		for range 2 {
			sendAcquire(t, conn)
			<-f.entered
			time.Sleep(time.Hour)
			f.release <- struct{}{}
			r, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			b, err := io.ReadAll(r.Body)
			if got := strings.TrimSpace(string(b)); got != heldJSON || err != nil {
				t.Fatalf("%s, %v", got, err)
			}
		}
	})
}

// Requests are measured by their pattern, so the number of patterns must be bounded.
func TestPatterns(t *testing.T) {
	for _, c := range []struct{ method, target, pattern string }{
		{"GET", "/locks/a/b", "GET /locks/{key}"},
		{"HEAD", "/locks/a", "GET /locks/{key}"},
		{"POST", "/locks/acquire", "POST /locks/acquire"},
		{"POST", "/locks/a", ""},
		{"GET", "/locks?limit=1", "GET /locks"},
		{"GET", "/cluster/info", "GET /cluster/info"},
		{"GET", "/a/secret", ""},
	} {
		r := httptest.NewRequest(c.method, c.target, nil)
		New(config(&fake{err: context.Canceled})).ServeHTTP(httptest.NewRecorder(), r)
		if r.Pattern != c.pattern {
			t.Errorf("%s %s: pattern %q", c.method, c.target, r.Pattern)
		}
	}
}
