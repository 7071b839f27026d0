package uds

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// crowded returns a server at which this user has all the 6 connections that it may have.
func crowded(t *testing.T) *Server {
	entered := make(chan struct{})
	s, _ := start(t, Config{Connections: 8, HTTP: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		<-r.Context().Done()
	})})
	for range 6 {
		_, _ = io.WriteString(dialRaw(t, s), "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		<-entered
	}
	return s
}

// refusalOfLines says hello, and returns the message with which it is refused.
func refusalOfLines(t *testing.T, conn net.Conn) string {
	t.Helper()
	_, _ = io.WriteString(conn, `{"op":"hello"}`+"\n")
	all, err := io.ReadAll(conn)
	var m struct{ Op, Reason, Message string }
	if err != nil || json.Unmarshal(all, &m) != nil || m.Op != "reach" || m.Reason != "RATE_LIMITED" {
		t.Fatalf("%q, %v", all, err)
	}
	return m.Message
}

func TestRefusedClientIsToldWhy(t *testing.T) {
	s := crowded(t)
	for name, ask := range map[string]func(*testing.T) string{
		"JSON lines": func(t *testing.T) string { return refusalOfLines(t, dialRaw(t, s)) },
		"gRPC": func(t *testing.T) string {
			_, err := healthpb.NewHealthClient(dial(t, s)).Check(within(t), &healthpb.HealthCheckRequest{})
			st := status.Convert(err)
			if st.Code() != codes.ResourceExhausted || len(st.Details()) != 1 {
				t.Fatal(err)
			}
			if info := st.Details()[0].(*errdetails.ErrorInfo); info.Reason != "RATE_LIMITED" || info.Metadata["applied"] != "no" {
				t.Error(info)
			}
			return st.Message()
		},
		"HTTP": func(t *testing.T) string {
			r, err := httpClient(t, s).Post("http://localhost/locks/acquire", "application/json", strings.NewReader(strings.Repeat(" ", 60<<10)))
			if err != nil {
				t.Fatal(err)
			}
			defer r.Body.Close()
			var body struct {
				Error struct{ Reason, Message, Applied string }
			}
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil || r.StatusCode != http.StatusTooManyRequests ||
				r.Header.Get("Retry-After") == "" || body.Error.Reason != "RATE_LIMITED" || body.Error.Applied != "no" {
				t.Errorf("%s, %v, %+v: %v", r.Status, r.Header, body, err)
			}
			return body.Error.Message
		},
	} {
		t.Run(name, func(t *testing.T) {
			told := ask(t)
			for _, want := range []string{fmt.Sprintf("uid:%d has 6, which is the limit", os.Geteuid()), fmt.Sprintf("6 of them from pid %d;", os.Getpid())} {
				if !strings.Contains(told, want) {
					t.Errorf("%q lacks %q", told, want)
				}
			}
		})
	}
}

// The SDKs repeat a call only after UNAVAILABLE without a reason.
func TestRefusedHolderTriesAgain(t *testing.T) {
	s := crowded(t)
	_, renewal := api.NewRaftLockClient(dial(t, s)).Renew(within(t), &api.RenewRequest{})
	_, release := api.NewRaftLockClient(dial(t, s)).Release(within(t), &api.ReleaseRequest{})
	for _, err := range []error{renewal, release} {
		if st := status.Convert(err); st.Code() != codes.Unavailable || len(st.Details()) != 0 || !strings.Contains(st.Message(), "which is the limit") {
			t.Error(err)
		}
	}
}

// Refused clients that send nothing use few descriptors, and do not keep the next from being told.
func TestRefusalsAreBounded(t *testing.T) {
	s := crowded(t)
	before := descriptors(t)
	const silent = 3 * refusalsMax
	for range silent {
		dialRaw(t, s)
	}
	refusalOfLines(t, dialRaw(t, s))
	if agents := descriptors(t) - before - (silent + 1); agents > refusalsMax {
		t.Errorf("the refused connections use %d descriptors", agents)
	}
}

func TestCulprit(t *testing.T) {
	many := func(n int, p Peer) []Peer { return slices.Repeat([]Peer{p}, n) }
	for want, peers := range map[string][]Peer{
		"no client is connected": nil,
		`4 connections come from "job" of uid:1, 2 of them from pid 7`: append(many(3, Peer{UID: 1, PID: 5, Command: "web"}),
			Peer{UID: 1, PID: 6, Command: "job"}, Peer{UID: 1, PID: 7, Command: "job"}, Peer{UID: 1, PID: 7, Command: "job"}, Peer{UID: 1, PID: 8, Command: "job"}),
		`2 connections come from "a\n\xff" of uid:2, 2 of them from pid 5`: many(2, Peer{UID: 2, PID: 5, Command: "a\n\xff"}),
		"2 connections come from uid:3, outside the agent's PID namespace": many(2, Peer{UID: 3}),
	} {
		l := newConnections(100)
		for _, p := range peers {
			l.open[&conn{peer: &p}] = struct{}{}
		}
		if got := l.culprit(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
